//! The prompt: several lines, history, completion.

use super::input::Enter;
use super::words;
use anyhow::{Context as _, Result};
use beam_rdf::prefixes::Prefixes;
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Behavior, CompletionType, Config, Context, Editor, Helper};
use std::fs::{DirBuilder, OpenOptions};
use std::io::IsTerminal;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Entries of the history.
const HISTORY_MAX: usize = 10_000;

/// Reads from the terminal.
pub struct Prompt {
    editor: Editor<Words, FileHistory>,
    history: Option<PathBuf>,
}

/// What was read.
pub enum Read {
    /// Lines that are complete.
    Text(String),
    /// Ctrl-C: what was typed is dropped.
    Cancelled,
    /// Ctrl-D.
    End,
}

impl Prompt {
    /// Opens the terminal, and the history of earlier sessions. Without a place for it, there is none.
    pub fn open() -> Result<Prompt> {
        // With results in a file or pipe, the prompt must not be among them.
        let behavior = if std::io::stdout().is_terminal() { Behavior::Stdio } else { Behavior::PreferTerm };
        let config = Config::builder()
            .max_history_size(HISTORY_MAX)?
            .history_ignore_dups(true)?
            .completion_type(CompletionType::List)
            .behavior(behavior)
            .build();
        let history = FileHistory::with_config(&config);
        let mut editor = Editor::with_history(config, history)?;
        editor.set_helper(Some(Words { prefixes: Prefixes::common() }));
        let history = state_directory().and_then(|directory| match private_file(&directory, "history") {
            Ok(history) => Some(history),
            Err(error) => {
                eprintln!("no history is kept: {}: {error}", directory.display());
                None
            }
        });
        if let Some(history) = &history
            && let Err(error) = editor.load_history(history)
        {
            eprintln!("cannot read {}: {error}", history.display());
        }
        Ok(Prompt { editor, history })
    }

    /// Reads until the text is complete. `prefixes` are completed, and known when it is checked.
    pub fn read(&mut self, prefixes: &Prefixes) -> Result<Read> {
        if let Some(words) = self.editor.helper_mut() {
            words.prefixes = prefixes.clone();
        }
        let text = match self.editor.readline("beam> ") {
            Ok(text) => text,
            Err(ReadlineError::Interrupted) => return Ok(Read::Cancelled),
            Err(ReadlineError::Eof) => return Ok(Read::End),
            Err(error) => return Err(error).context("cannot read from the terminal"),
        };
        let is_new = !text.trim().is_empty() && self.editor.add_history_entry(text.trim_end())?;
        if let Some(history) = self.history.as_ref().filter(|_| is_new)
            && let Err(error) = self.editor.append_history(history)
        {
            eprintln!("cannot write {}: {error}", history.display());
            self.history = None;
        }
        Ok(Read::Text(text))
    }
}

/// Where programs keep their state for a user (XDG Base Directory Specification).
fn state_directory() -> Option<PathBuf> {
    let absolute = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("beam"))
}

/// The path of a file that only its owner can read. It is created if it does not exist.
fn private_file(directory: &Path, name: &str) -> std::io::Result<PathBuf> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let path = directory.join(name);
    OpenOptions::new().append(true).create(true).mode(0o600).open(&path)?;
    Ok(path)
}

/// Completes words, and decides what Enter does.
struct Words {
    prefixes: Prefixes,
}

impl Helper for Words {}
impl Highlighter for Words {}

impl Hinter for Words {
    type Hint = String;
}

impl Completer for Words {
    type Candidate = Pair;

    fn complete(&self, text: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let (start, words) = words::complete(&text[..at], &self.prefixes);
        // As other shells do: a name follows its prefix at once, and a blank every other word.
        let blank = if words.len() == 1 && !words[0].ends_with(':') { " " } else { "" };
        let pair = |word: String| Pair { replacement: format!("{word}{blank}"), display: word };
        Ok((start, words.into_iter().map(pair).collect()))
    }
}

impl Validator for Words {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let is_complete = match Enter::after(context.input()) {
            Enter::Run => true,
            Enter::Continue => false,
            Enter::RunIfValid => super::is_valid(context.input(), &self.prefixes),
        };
        Ok(if is_complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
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
