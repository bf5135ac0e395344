//! The prompt: several lines, history, completion.

use super::input::Enter;
use super::names::{self, Wanted};
use super::session::{Declared, is_valid};
use super::words;
use crate::options::sparql::known_prefixes;
use crate::output::logging::note;
use anyhow::{Context as _, Result};
use beam_client::{Client, Position};
use beam_engine::{Request, SourceText};
use beam_rdf::prefixes::Prefixes;
use rustyline::completion::{Completer, FilenameCompleter, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};
use std::fs::{DirBuilder, OpenOptions};
use std::io::IsTerminal;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::runtime::Handle;

/// Entries of the history.
const HISTORY_MAX: usize = 10_000;
/// How long Tab waits for an answer of the database. The terminal takes no key meanwhile.
const TAB_WAITS: Duration = Duration::from_secs(2);

/// Reads from the terminal.
pub struct Prompt {
    editor: Editor<Words, FileHistory>,
    history: Option<PathBuf>,
}

/// What was read.
pub enum Read {
    /// Lines that are complete.
    Text(String),
    /// Ctrl-C, or Ctrl-D within a statement: what was typed is dropped.
    Cancelled,
    /// Ctrl-D.
    End,
}

impl Prompt {
    /// Opens the terminal, and the history of earlier sessions. Without a place for it, there is
    /// none. Tab asks `client`.
    pub fn open(runtime: Handle, client: Client) -> Result<Prompt> {
        // With results in a file or pipe, the prompt must not be among them.
        let behavior =
            if std::io::stdout().is_terminal() { Behavior::Stdio } else { Behavior::PreferTerm };
        let config = Config::builder()
            .max_history_size(HISTORY_MAX)?
            .history_ignore_dups(true)?
            .completion_type(CompletionType::List)
            .behavior(behavior)
            .build();
        let history = FileHistory::with_config(&config);
        let mut editor = Editor::with_history(config, history)?;
        editor.set_helper(Some(Words {
            runtime,
            client: client.within(TAB_WAITS),
            declared: Declared::default(),
            above: String::new(),
        }));
        let history =
            state_directory().and_then(|directory| match private_file(&directory, "history") {
                Ok(history) => Some(history),
                Err(error) => {
                    note(format_args!("no history is kept: {}: {error}", directory.display()));
                    None
                }
            });
        if let Some(history) = &history
            && let Err(error) = editor.load_history(history)
        {
            note(format_args!("cannot read {}: {error}", history.display()));
        }
        Ok(Prompt { editor, history })
    }

    /// Reads lines until the text is complete. All of them become one entry of the history.
    pub fn read(&mut self, declared: &Declared) -> Result<Read> {
        let mut text = String::new();
        loop {
            if let Some(words) = self.editor.helper_mut() {
                words.declared.clone_from(declared);
                words.above.clone_from(&text);
            }
            match self.editor.readline(if text.is_empty() { "beam> " } else { " ...> " }) {
                Ok(line) => text += &line,
                Err(ReadlineError::Eof) if text.is_empty() => return Ok(Read::End),
                Err(ReadlineError::Interrupted | ReadlineError::Eof) => return Ok(Read::Cancelled),
                Err(error) => return Err(error).context("cannot read from the terminal"),
            }
            match Enter::after(&text) {
                Enter::Run => break,
                Enter::RunIfValid(sparql) if is_valid(&sparql) => break,
                Enter::RunIfValid(_) | Enter::Continue => text.push('\n'),
            }
        }
        let is_new = !text.trim().is_empty() && self.editor.add_history_entry(text.trim_end())?;
        if let Some(history) = self.history.as_ref().filter(|_| is_new)
            && let Err(error) = self.editor.append_history(history)
        {
            note(format_args!("cannot write {}: {error}", history.display()));
            self.history = None;
        }
        Ok(Read::Text(text))
    }
}

/// Where programs keep their state for a user (XDG Base Directory Specification).
fn state_directory() -> Option<PathBuf> {
    let absolute =
        |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state =
        absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("beam"))
}

/// The path of a file that only its owner can read. It is created if it does not exist.
fn private_file(directory: &Path, name: &str) -> std::io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let path = directory.join(name);
    OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
    Ok(path)
}

/// Completes what is typed.
struct Words {
    runtime: Handle,
    client: Client,
    declared: Declared,
    /// The lines of the statement above the one that is being typed.
    above: String,
}

impl Helper for Words {}
impl Highlighter for Words {}
impl Validator for Words {}

impl Hinter for Words {
    type Hint = String;
}

impl Completer for Words {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        if line
            .trim_start()
            .strip_prefix(['.', '\\'])
            .is_some_and(|command| command.starts_with("load "))
        {
            return FilenameCompleter::new().complete_path(line, at);
        }
        let (start, words, is_all) = match words::command(&line[..at]) {
            Some((start, commands)) => (start, commands, true),
            None => self.runtime.block_on(self.sparql(&line[..at])),
        };
        // As other shells do: a name follows its prefix at once, and a blank every other word.
        let blank = if is_all && words.len() == 1 && !words[0].ends_with(':') { " " } else { "" };
        let pair = |word: String| Pair { replacement: format!("{word}{blank}"), display: word };
        let mut pairs: Vec<Pair> = words.into_iter().map(pair).collect();
        if !is_all && !pairs.is_empty() {
            // What the listed names have in common is not filled in: others may differ there.
            pairs.push(Pair {
                replacement: line[start..at].to_owned(),
                display: "(and more)".into(),
            });
        }
        Ok((start, pairs))
    }
}

impl Words {
    /// Where the last word of a line begins, what it can be completed to, and whether that is all.
    async fn sparql(&self, line: &str) -> (usize, Vec<String>, bool) {
        let text = format!("{}{line}", self.above);
        let known = known_prefixes(&self.client, Position::Recent).await.unwrap_or_else(|error| {
            tracing::debug!("Tab lacks the prefixes of the database: {error:#}");
            Prefixes::common()
        });
        let known = self.declared.over(known);
        let written = SourceText::new(&text, Request::Query, &known);
        match Wanted::at_end_of(&text, written.prefixes()) {
            Some(wanted) => {
                let (names, is_all) = names::find(&self.client, &wanted).await;
                (line.len() - wanted.typed.len(), names, is_all)
            }
            None => {
                let (start, words) = words::complete(line, written.prefixes());
                (start, words, true)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn only_its_owner_can_read_the_history() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("state/beam");
        let path = private_file(&directory, "history").unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&directory), mode(&path)), (0o700, 0o600));
        std::fs::write(&path, "kept").unwrap();
        private_file(&directory, "history").unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), "kept");
    }
}
