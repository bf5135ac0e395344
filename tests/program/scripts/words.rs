//! Splits a line into words, as a shell does.

use anyhow::{Context, Result, ensure};
use std::iter::Peekable;
use std::str::Chars;

/// Single quotes keep everything. `$name` is replaced outside of them, and is never split. Double
/// quotes also have escapes.
pub fn split(line: &str, variables: &[(String, String)]) -> Result<Vec<String>> {
    let is_of_name = |c: &char| c.is_ascii_alphanumeric() || *c == '_';
    let mut words = Vec::new();
    let mut unfinished: Option<String> = None;
    let mut quote = None;
    let mut rest = line.chars().peekable();
    while let Some(c) = rest.next() {
        if quote.is_none() && c == ' ' {
            words.extend(unfinished.take());
            continue;
        }

        let word = unfinished.get_or_insert_default();
        match (quote, c) {
            (None, '\'' | '"') => quote = Some(c),
            (Some(open), _) if open == c => quote = None,
            (Some('"'), '\\') => word.push(escaped(&mut rest).context("an escape is invalid")?),
            (None | Some('"'), '$') if rest.peek().is_some_and(is_of_name) => {
                let name = String::from_iter(std::iter::from_fn(|| rest.next_if(is_of_name)));
                word.push_str(value_of(&name, variables)?);
            }
            _ => word.push(c),
        }
    }
    ensure!(quote.is_none(), "a quote is not closed");
    words.extend(unfinished);
    Ok(words)
}

pub fn value_of<'a>(name: &str, variables: &'a [(String, String)]) -> Result<&'a str> {
    let variable = variables.iter().find(|(own, _)| own == name);
    Ok(&variable.with_context(|| format!("${name} is not set"))?.1)
}

/// Reads what follows a backslash.
fn escaped(rest: &mut Peekable<Chars>) -> Option<char> {
    match rest.next()? {
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'u' if rest.next_if_eq(&'{').is_some() => {
            let digits = String::from_iter(rest.take_while(|c| *c != '}'));
            char::from_u32(u32::from_str_radix(&digits, 16).ok()?)
        }
        c @ ('"' | '\\' | '$') => Some(c),
        _ => None,
    }
}
