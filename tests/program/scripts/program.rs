//! Runs `beam` or another program: `[NAME=VALUE...] PROGRAM [ARGUMENT...] [< FILE | <<< TEXT]`.

use super::outcome::Outcome;
use crate::processes::{Home, SHORT_PAUSE_MS};
use anyhow::{Context, Result};
use beam_testbed::eventually;
use std::fs::{self, File};

pub fn run(words: &[&str], home: &Home) -> Result<Outcome> {
    // With files in place of pipes, this thread is free to end a program that hangs.
    let streams = tempfile::tempdir()?;
    let [stdin, stdout, stderr] = ["in", "out", "err"].map(|name| streams.path().join(name));
    let (words, input) = match words {
        [words @ .., "<", file] => (words, fs::read(home.path(file))?),
        [words @ .., "<<<", text] => (words, text.as_bytes().to_vec()),
        _ => (words, Vec::new()),
    };
    fs::write(&stdin, input)?;

    let variables = Vec::from_iter(words.iter().map_while(|word| word.split_once('=')));
    let (program, arguments) = words[variables.len()..].split_first().context("name a program")?;
    let mut command = home.program(program);
    command.args(arguments).envs(variables).stdin(File::open(stdin)?);
    command.stdout(File::create(&stdout)?).stderr(File::create(&stderr)?);

    let mut child = command.spawn().with_context(|| format!("cannot start {program}"))?;
    let waiting = eventually(format!("{program} ends")).every_ms(SHORT_PAUSE_MS);
    let ended = waiting.sees_blocking(|| child.try_wait().unwrap(), Option::is_some);
    child.kill()?;
    let status = child.wait()?;
    let stderr = fs::read_to_string(stderr)?;
    ended.with_context(|| stderr.clone())?;
    Ok(Outcome::of_program(status, fs::read(stdout)?, &stderr))
}
