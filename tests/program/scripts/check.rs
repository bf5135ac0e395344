//! Runs one script, and names the behaviours whose output is not the recorded one.

use super::session::Session;
use crate::inputs::{read_source, source};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Commands and their output.
#[derive(Default)]
struct Block {
    /// The number of the line with the first command.
    line: usize,
    /// The last comment above the block.
    behaviour: String,
    output: String,
}

/// With `UPDATE_GOLDENFILES=1`, this records the output instead of comparing it.
pub fn run(script: &str) -> Result<(), String> {
    let recorded = read_source(script);
    let expected = blocks(&recorded);
    let title = |block: &Block| format!("{script}:{}: {}\n", block.line, block.behaviour);

    let mut session = Session::new();
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        goldenscript::generate(&mut session, &recorded).map_err(|error| error.to_string())
    }));
    let generated = outcome.unwrap_or(Err("the panic above ended it".into())).map_err(|error| {
        let block = session.blocks_begun.checked_sub(1).map(|last| title(&expected[last]));
        format!("{}{error}\n{}", block.unwrap_or(format!("{script}: ")), session.logs())
    })?;

    if std::env::var("UPDATE_GOLDENFILES").as_deref() == Ok("1") {
        return std::fs::write(source(script), generated).map_err(|error| error.to_string());
    }
    let mut report = String::new();
    for (expected, found) in expected.iter().zip(blocks(&generated)) {
        if expected.output != found.output {
            report += &title(expected);
            report += &format!("recorded:\n{}found:\n{}\n", expected.output, found.output);
        }
    }
    if report.is_empty() { Ok(()) } else { Err(report + &session.logs()) }
}

/// `goldenscript` keeps the comments and the recorded output of a block to itself.
fn blocks(script: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut block = Block::default();
    let mut lines = (1..).zip(script.lines());
    let mut follows_comment = false;
    while let Some((number, line)) = lines.next() {
        if let Some(comment) = line.strip_prefix('#') {
            let begun = if follows_comment { &*block.behaviour } else { "" };
            block.behaviour = format!("{begun}{comment}").trim().to_owned();
        } else if line == "---" {
            let output = lines.by_ref().take_while(|(_, line)| !line.is_empty());
            block.output = output.map(|(_, line)| format!("    {line}\n")).collect();
            let next = Block { behaviour: block.behaviour.clone(), ..Block::default() };
            blocks.push(std::mem::replace(&mut block, next));
        } else if block.line == 0 && !line.is_empty() {
            block.line = number;
        }
        follows_comment = line.starts_with('#');
    }
    blocks
}
