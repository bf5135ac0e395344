//! What a program or a request has returned, and how a script shows it.

use super::masks::{self, Mask};
use crate::processes::{Home, Reply};
use reqwest::header::HeaderMap;
use serde_json::Value;
use std::process::ExitStatus;

/// JSON and rows take one line if they fit into so many columns.
const COLUMNS: usize = 96;

#[derive(Default)]
pub struct Outcome {
    pub end: End,
    /// The body of a response, or the stdout of a program.
    pub body: Vec<u8>,
    pub stderr: String,
    pub headers: HeaderMap,
    pub shown_headers: Vec<String>,
    pub is_raw: bool,
    form: Form,
}

#[derive(Clone, Copy, Default)]
pub enum End {
    /// A step of the script itself has neither a status nor an exit code.
    #[default]
    Step,
    Exit(ExitStatus),
    Status(u16),
}

/// What a body was before any filter.
#[derive(Clone, Copy, Default, PartialEq)]
enum Form {
    /// A line of variables, and one line for each row.
    Rows,
    /// N-Triples or N-Quads.
    Statements,
    Problem,
    #[default]
    Other,
}

impl Outcome {
    pub fn of_log(log: &str) -> Outcome {
        Outcome { body: log.into(), ..Outcome::default() }
    }

    pub fn of_program(status: ExitStatus, body: Vec<u8>, stderr: &str) -> Outcome {
        let form = Form::of("", &String::from_utf8_lossy(&body));
        Outcome { end: End::Exit(status), body, stderr: stderr.into(), form, ..Outcome::default() }
    }

    pub fn of_reply(reply: Reply) -> Outcome {
        let form = Form::of(reply.header("content-type"), &reply.text());
        let Reply { status, headers, body } = reply;
        Outcome { end: End::Status(status), body, headers, form, ..Outcome::default() }
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> serde_json::Result<Value> {
        serde_json::from_slice(&self.body)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Sorts rows and statements, and the rows of a result in JSON.
    pub fn sort_results(&mut self) {
        match self.form {
            Form::Rows => self.sort_lines(1),
            Form::Statements => self.sort_lines(0),
            Form::Problem | Form::Other => {
                if let Ok(mut json) = self.json()
                    && let Some(Value::Array(rows)) = json.pointer_mut("/results/bindings")
                {
                    rows.sort_by_cached_key(|row| masks::sort_key(&row.to_string()));
                    self.body = json.to_string().into();
                }
            }
        }
    }

    /// Sorts the lines of the body, after so many that stay at the top.
    pub fn sort_lines(&mut self, heading: usize) {
        let Ok(text) = str::from_utf8(&self.body) else { return };
        let mut lines = Vec::from_iter(text.split_terminator('\n').map(|line| format!("{line}\n")));
        let heading = heading.min(lines.len());
        lines[heading..].sort_by_cached_key(|line| masks::sort_key(line));
        self.body = lines.concat().into();
    }

    /// The output for the script. No line of it is empty, because that would end the block.
    pub fn show(&self, home: &Home) -> String {
        let of_messages = if self.is_raw { Mask::Places } else { Mask::All };
        let is_data = matches!(self.form, Form::Rows | Form::Statements);
        let mask = |text: &str| masks::apply(text, of_messages, home);
        let body = if is_data {
            masks::apply(&self.text(), Mask::Places, home)
        } else {
            self.document(mask)
        };

        let mut shown = String::new();
        match self.end {
            End::Step => shown += &prefixed("|", &body),
            End::Exit(status) => {
                shown += &prefixed("stdout:", &body);
                shown += &prefixed("stderr:", &mask(&self.stderr));
                match status.code() {
                    Some(0) if !shown.is_empty() => {}
                    Some(code) => shown += &format!("exit: {code}\n"),
                    None => shown += &format!("{status}\n"),
                }
            }
            End::Status(status) => {
                let rows = Vec::from_iter(body.lines()).join(" | ");
                let (first, rest) = match self.form {
                    Form::Rows if rows.len() <= COLUMNS => (&*rows, ""),
                    Form::Problem if self.json().is_ok() => {
                        body.split_once('\n').unwrap_or((&body, ""))
                    }
                    _ if body.lines().count() <= 1 => (&*body, ""),
                    _ => ("", &*body),
                };
                shown += &prefixed(&status.to_string(), &format!("{}\n", first.trim_end()));
                for name in &self.shown_headers {
                    shown += &format!("{name}: {}\n", mask(self.header(name).unwrap_or("(none)")));
                }
                shown += &prefixed("|", rest);
            }
        }
        shown
    }

    /// A body that is not data. A problem shows its code and its detail, and JSON is compact.
    fn document(&self, mask: impl Fn(&str) -> String) -> String {
        let Ok(text) = str::from_utf8(&self.body) else { return "(binary)".into() };
        let Ok(Value::Object(members)) = self.json() else { return mask(text) };
        if self.form == Form::Problem {
            let member = |name| members.get(name).and_then(Value::as_str).unwrap_or("(none)");
            return mask(&format!("[{}] {}", member("code"), member("detail")));
        }

        let whole = mask(&Value::Object(members.clone()).to_string());
        if whole.len() <= COLUMNS {
            return whole;
        }
        mask(&String::from_iter(members.iter().map(|(key, value)| format!("/{key}: {value}\n"))))
    }
}

impl Form {
    fn of(media_type: &str, body: &str) -> Form {
        let is_table = ["text/csv", "text/tab-"].iter().any(|own| media_type.starts_with(own));
        let is_statement = |line: &str| line.starts_with(['<', '_']) && line.ends_with(" .");
        if media_type == "application/problem+json" {
            Form::Problem
        } else if is_table || body.starts_with('?') {
            Form::Rows
        } else if !body.is_empty() && body.lines().all(is_statement) {
            Form::Statements
        } else {
            Form::Other
        }
    }
}

/// Puts a prefix before each line, and makes control characters visible.
fn prefixed(prefix: &str, text: &str) -> String {
    let visible = |c: char| match c {
        '\t' => "  ".to_owned(),
        _ if c.is_control() => c.escape_default().to_string(),
        _ => c.to_string(),
    };
    let line = |line: &str| format!("{prefix} {}", String::from_iter(line.chars().map(visible)));
    text.lines().map(|own| format!("{}\n", line(own).trim_end())).collect()
}
