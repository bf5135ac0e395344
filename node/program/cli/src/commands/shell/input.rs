//! Splits input lines into statements and commands.
//!
//! A statement ends with a `;` at the end of a line, with an empty line, or before a command or
//! another statement; but never within brackets or a long string. A command is one line that begins
//! with `.` or `\`, which no line of SPARQL outside of brackets does. `.explain` and `.analyze` may
//! stand before a statement, which then ends as any other does.

use super::prologue::is_update;
use beam_engine::words::{PROLOGUE, QUERIES, UPDATES};

/// What the shell carries out, and the number of its first line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// Counted from 1.
    pub line: usize,
    /// The content of the input.
    pub what: What,
}

/// A command or a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A command without its first character.
    Command(String),
    /// SPARQL without the `;` at its end.
    Statement(String),
    /// A query after `.explain` or `.analyze`. Blanks stand in the place of the command, so that
    /// columns are those that were typed.
    Plan { sparql: String, analyze: bool },
}

/// Gathers lines until a statement is complete.
#[derive(Debug, Default)]
pub struct Splitter {
    lines: usize,
    /// The lines of the current statement.
    statement: String,
    begun: usize,
    /// The plan of the current statement is wanted, and whether with measurements.
    analyze: Option<bool>,
    state: State,
}

/// What the lines of the current statement have left open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct State {
    /// Brackets of any kind.
    brackets: usize,
    /// The quotation mark of a long string, which goes on for several lines.
    string: Option<u8>,
    /// The last byte outside of comments and blanks, and where it is; none if there was nothing.
    last: Option<(usize, u8)>,
    /// The statement has had a group: `{ … }`.
    group: bool,
}

impl Splitter {
    /// Adds a line without its end. Returns what it completes.
    pub fn add(&mut self, line: &str) -> Vec<Input> {
        self.lines += 1;
        if self.is_closed()
            && let Some(command) = command(line, self.state.last.is_none())
        {
            let mut inputs: Vec<Input> = self.finish().into_iter().collect();
            match planned(command) {
                Some((analyze, sparql)) => {
                    self.analyze = Some(analyze);
                    let blanks =
                        " ".repeat(line.trim_end().chars().count() - sparql.chars().count());
                    inputs.extend(self.add_sparql(&(blanks + sparql)));
                }
                None => {
                    inputs.push(Input { line: self.lines, what: What::Command(command.to_owned()) })
                }
            }
            return inputs;
        }
        if self.is_closed() && line.trim().is_empty() {
            return self.finish().into_iter().collect();
        }
        let before = if self.ends_before(line) { self.finish() } else { None };
        before.into_iter().chain(self.add_sparql(line)).collect()
    }

    /// Adds a line to the current statement. Returns the statement if a `;` ends it.
    fn add_sparql(&mut self, line: &str) -> Option<Input> {
        if self.statement.is_empty() {
            self.begun = self.lines;
        } else {
            self.statement.push('\n');
        }
        self.state.read(line.as_bytes(), self.statement.len());
        self.statement += line;
        let ends = self.is_closed() && self.state.last.is_some_and(|(_, byte)| byte == b';');
        if ends { self.finish() } else { None }
    }

    /// Whether a line begins another statement: after a group, no query goes on with such a word.
    /// An update may: `DELETE { … } INSERT { … }`.
    fn ends_before(&self, line: &str) -> bool {
        let begins = |words: &[&str]| {
            let word = line
                .trim_start()
                .split(|c: char| !c.is_ascii_alphabetic())
                .next()
                .unwrap_or_default();
            words.iter().any(|known| known.eq_ignore_ascii_case(word))
        };
        self.is_closed()
            && self.state.group
            && (begins(&QUERIES)
                || begins(&PROLOGUE)
                || begins(&UPDATES) && !is_update(&self.statement))
    }

    /// Ends the current statement, complete or not. None if it has only comments.
    pub fn finish(&mut self) -> Option<Input> {
        let State { last, .. } = std::mem::take(&mut self.state);
        let mut statement = std::mem::take(&mut self.statement);
        let analyze = self.analyze.take();
        let (at, byte) = last?;
        if byte == b';' {
            // Only updates may end with it.
            statement.replace_range(at..=at, "");
        }
        let sparql = statement.trim_end().to_owned();
        let what = match analyze {
            Some(analyze) => What::Plan { sparql, analyze },
            None => What::Statement(sparql),
        };
        Some(Input { line: self.begun, what })
    }

    /// Whether the current statement has no open bracket or string.
    fn is_closed(&self) -> bool {
        self.state.brackets == 0 && self.state.string.is_none()
    }
}

/// What Enter does at the prompt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Enter {
    /// The text is complete.
    Run,
    /// The text has one line without a group, such as `CLEAR ALL`: it is complete if this statement
    /// can be parsed.
    RunIfValid(String),
    /// Another line follows.
    Continue,
}

impl Enter {
    /// What Enter does after this text. A statement of one line needs no `;`, but one of several
    /// lines may go on after its last bracket.
    pub fn after(text: &str) -> Enter {
        let mut splitter = Splitter::default();
        text.split('\n').for_each(|line| _ = splitter.add(line));
        match splitter.state.last {
            None => Enter::Run,
            Some(_) if !splitter.is_closed() || splitter.lines > 1 => Enter::Continue,
            Some(_) if splitter.state.group => Enter::Run,
            Some(_) => Enter::RunIfValid(splitter.statement),
        }
    }
}

/// The command of a line, if it is one. Only the first line of a statement can be a word that other
/// shells know.
fn command(line: &str, first: bool) -> Option<&str> {
    let line = line.trim();
    if first && ["quit", "exit", "help"].contains(&line) {
        return Some(line);
    }
    let command = line.strip_prefix(['.', '\\'])?;
    command.starts_with(|c: char| c.is_ascii_alphabetic() || c == '?').then_some(command)
}

/// The query after `explain` or `analyze`, and whether the command is the latter.
fn planned(command: &str) -> Option<(bool, &str)> {
    let (name, sparql) = command.split_once(char::is_whitespace)?;
    let has_query = !sparql.trim_end_matches(';').trim().is_empty();
    (has_query && matches!(name, "explain" | "analyze")).then_some((name == "analyze", sparql))
}

impl State {
    /// Reads a line that begins at this byte of the statement.
    fn read(&mut self, line: &[u8], start: usize) {
        let mut at = 0;
        while at < line.len() {
            let rest = &line[at..];
            if let Some(quote) = self.string {
                at += match rest[0] {
                    b'\\' => 2,
                    _ if rest.starts_with(&[quote; 3]) => {
                        self.string = None;
                        3
                    }
                    _ => 1,
                };
                continue;
            }
            match rest[0] {
                b'#' => return,
                b' ' | b'\t' | b'\r' => {
                    at += 1;
                    continue;
                }
                b'{' | b'(' | b'[' => self.brackets += 1,
                b'}' | b')' | b']' => self.brackets = self.brackets.saturating_sub(1),
                _ => {}
            }
            self.group |= rest[0] == b'}';
            self.last = Some((start + at, rest[0]));
            at += match rest[0] {
                quote @ (b'"' | b'\'') if rest.starts_with(&[quote; 3]) => {
                    self.string = Some(quote);
                    3
                }
                quote @ (b'"' | b'\'') => short_string(rest, quote),
                b'<' => iri(rest),
                b'\\' => 2,
                _ => 1,
            };
        }
    }
}

/// The length of a string that ends in this line.
fn short_string(rest: &[u8], quote: u8) -> usize {
    let mut at = 1;
    while at < rest.len() && rest[at] != quote {
        at += if rest[at] == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// The length of an IRI, or 1 if `<` is less-than.
fn iri(rest: &[u8]) -> usize {
    let end = rest[1..].iter().position(|c| *c <= b' ' || b"<>\"{}|^`\\".contains(c));
    end.filter(|end| rest[1 + end] == b'>').map_or(1, |end| end + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the text is split into, with line numbers. Commands have a dot.
    fn split(text: &str) -> Vec<String> {
        let mut splitter = Splitter::default();
        let mut found: Vec<Input> = text.lines().flat_map(|line| splitter.add(line)).collect();
        found.extend(splitter.finish());
        let show = |input: Input| match input.what {
            What::Command(command) => format!("{} .{command}", input.line),
            What::Statement(statement) => format!("{} {statement}", input.line),
            What::Plan { sparql, analyze } => format!("{} {analyze}|{sparql}", input.line),
        };
        found.into_iter().map(show).collect()
    }

    #[test]
    fn statements_end_with_a_semicolon_an_empty_line_or_a_command() {
        assert_eq!(split("ASK {};\nASK {}\n\n\nASK {}"), ["1 ASK {}", "2 ASK {}", "5 ASK {}"]);
        assert_eq!(
            split("SELECT *\nWHERE {}\nLIMIT 1 ; # one\nASK {}"),
            ["1 SELECT *\nWHERE {}\nLIMIT 1  # one", "4 ASK {}"]
        );
        assert_eq!(split("ASK {}\n.timing on\n  \\q"), ["1 ASK {}", "2 .timing on", "3 .q"]);
        assert_eq!(
            split("CLEAR ALL ; INSERT DATA {}\n; CLEAR ALL;"),
            ["1 CLEAR ALL ; INSERT DATA {}\n; CLEAR ALL"]
        );
        assert_eq!(split("quit"), ["1 .quit"]);
        assert_eq!(
            split("ASK {}\nselect * {}\nLIMIT 1\nCLEAR ALL"),
            ["1 ASK {}", "2 select * {}\nLIMIT 1", "4 CLEAR ALL"]
        );
        let one =
            "PREFIX a: <a:>\nWITH a:g\nDELETE { a:a a:a a:a }\nINSERT { a:a a:a a:b }\nWHERE {}";
        assert_eq!(split(one), [format!("1 {one}")]);
        assert_eq!(split("# a comment;\n\n  \n"), [""; 0]);
    }

    #[test]
    fn a_query_after_explain_may_have_several_lines() {
        let found = split("ASK {}\n.explain ASK {\n}\nASK {};\n .analyze ASK {}; \n.explain ;");
        assert_eq!(
            found,
            [
                "1 ASK {}",
                "2 false|         ASK {\n}",
                "4 ASK {}",
                "5 true|          ASK {}",
                "6 .explain ;"
            ]
        );
        assert_eq!(
            [".explain ASK {}", ".explain ASK {"].map(Enter::after),
            [Enter::Run, Enter::Continue]
        );
    }

    #[test]
    fn nothing_ends_within_brackets_and_strings() {
        for text in [
            "ASK {\n  ?a ?b ?c ;\n\n  ?d .\n.5\n}",
            "ASK { ?a ?b '''\n\n.quit;\n''' }",
            "ASK { ?a ?b \"\"\"\\\"\"\"\" }",
            "ASK { ?a ?b \"}\\\"}\", '{', <urn:{}> # {\n}",
            "SELECT * { FILTER(?a < 1 && ?b > 2) ?x <urn:#a> ?y }",
            "VALUES (?a) {\n\n(1)\n}",
        ] {
            let (statements, last) = (split(text), split(&format!("{text}\n\nASK {{}}")));
            assert_eq!(statements.len(), 1, "{text}: {statements:?}");
            assert_eq!(last.len(), 2, "{text}: {last:?}");
        }
    }

    #[test]
    fn enter_runs_complete_text() {
        for text in ["", "ASK {}", ".help", "quit", "ASK\n{}\n", "ASK\n{};", "# a comment\n"] {
            assert_eq!(Enter::after(text), Enter::Run, "{text}");
        }
        for text in ["SELECT * {", "SELECT *\n{ ?s ?p ?o }", "INSERT DATA { <a:b> <a:b> '''\n"] {
            assert_eq!(Enter::after(text), Enter::Continue, "{text}");
        }
        for text in ["CLEAR ALL", "SELECT *", "PREFIX ex: <http://example.org/>"] {
            assert_eq!(Enter::after(text), Enter::RunIfValid(text.into()), "{text}");
        }
    }
}
