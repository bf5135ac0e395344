//! The stages after a `|`. They choose what is shown of an outcome, and keep parts of it.

use super::outcome::{End, Outcome};
use crate::processes::Home;
use anyhow::{Context, Result, bail, ensure};
use regex::Regex;
use serde_json::Value;

pub fn apply(filter: &[&str], outcome: &mut Outcome, home: &mut Home) -> Result<()> {
    match *filter {
        ["headers", ref names @ ..] => {
            outcome.shown_headers.extend(names.iter().map(|name| name.to_string()))
        }
        ["json", ref pointers @ ..] => {
            let json = outcome.json()?;
            let line = |pointer: &&str| match pick(&json, pointer) {
                Some(value) => format!("{pointer}: {value}\n"),
                None => format!("{pointer}: (none)\n"),
            };
            outcome.body = String::from_iter(pointers.iter().map(line)).into();
        }
        ["grep", pattern] => {
            let pattern = Regex::new(pattern)?;
            change_lines(outcome, |line| pattern.is_match(line).then(|| line.to_owned()));
        }
        ["match", pattern] => {
            let pattern = Regex::new(pattern)?;
            change_lines(outcome, |line| {
                let groups = pattern.captures(line)?;
                Some(groups.get(1).or(groups.get(0))?.as_str().to_owned())
            });
        }
        ["mask", pattern] => {
            let pattern = Regex::new(pattern)?;
            change_lines(outcome, |line| Some(pattern.replace_all(line, "<masked>").into()));
        }
        ["head", count] => {
            let text = outcome.text();
            outcome.body =
                String::from_iter(text.split_inclusive('\n').take(count.parse()?)).into();
        }
        ["count"] => outcome.body = format!("lines: {}", outcome.text().lines().count()).into(),
        ["sort"] => outcome.sort_lines(0),
        ["raw"] => outcome.is_raw = true,
        ["save", file] => home.write(file, std::mem::take(&mut outcome.body)),
        ["keep", ref values @ ..] => {
            for value in values {
                let (name, origin) = value.split_once('=').unwrap_or((value, ""));
                let found = find(outcome, origin).with_context(|| format!("{value} is missing"))?;
                set_variable(home, name, &found);
            }
        }
        ["status"] => {
            outcome.body.clear();
            outcome.stderr.clear();
        }
        ["quiet"] => {
            let has_succeeded = match outcome.end {
                End::Step => true,
                End::Exit(status) => status.success(),
                End::Status(status) => (200..300).contains(&status),
            };
            ensure!(has_succeeded, "it has failed");
            *outcome = Outcome::default();
        }
        _ => bail!("there is no such filter"),
    }
    Ok(())
}

/// Sets a variable of the script, which is also one of the environment.
pub fn set_variable(home: &mut Home, name: &str, value: &str) {
    home.variables.retain(|(own, _)| own != name);
    home.variables.push((name.into(), value.into()));
}

/// Follows a JSON pointer, in which `*` stands for each element of an array.
fn pick(json: &Value, pointer: &str) -> Option<Value> {
    let Some((array, rest)) = pointer.split_once("/*") else {
        return json.pointer(pointer).cloned();
    };
    let elements = json.pointer(array)?.as_array()?.iter();
    Some(elements.map(|element| pick(element, rest).unwrap_or_default()).collect())
}

/// Replaces or drops each line of the body and of stderr.
fn change_lines(outcome: &mut Outcome, change: impl Fn(&str) -> Option<String>) {
    let changed = |text: &str| -> String {
        text.lines().filter_map(&change).map(|line| line + "\n").collect()
    };
    outcome.body = changed(&outcome.text()).into();
    outcome.stderr = changed(&outcome.stderr);
}

/// The value at a JSON pointer or of a header. Without an origin, the first line of the output.
fn find(outcome: &Outcome, origin: &str) -> Option<String> {
    if origin.is_empty() {
        outcome.text().lines().chain(outcome.stderr.lines()).next().map(str::to_owned)
    } else if origin.starts_with('/') {
        match pick(&outcome.json().ok()?, origin)? {
            Value::String(text) => Some(text),
            other => Some(other.to_string()),
        }
    } else {
        outcome.header(origin).map(str::to_owned)
    }
}
