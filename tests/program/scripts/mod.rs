//! Runs the scripts in `tests/scripts/`. The README there describes their language.
//!
//! `goldenscript` parses a script, and hands each line to a [`session`]. That splits the line into
//! [`words`], and runs a [`program`], a [`request`] or a step of its own. The [`outcome`] passes
//! through the line's [`filters`], and [`masks`] hide what differs between runs. [`check`] compares
//! the result with the recorded output.

mod check;
mod filters;
mod masks;
mod outcome;
mod program;
mod request;
mod session;
mod words;

use crate::inputs::source;
use std::sync::Mutex;
use std::time::Instant;

const FOLDERS: [&str; 2] = ["tests/scripts/commands", "tests/scripts/http"];

#[test]
fn each_script_has_its_recorded_output() {
    let waiting = Mutex::new(chosen_scripts());
    let failures = Mutex::new(Vec::new());
    let next = || waiting.lock().unwrap().pop();
    let work = || {
        while let Some(script) = next() {
            let began = Instant::now();
            let failure = check::run(&script).err();
            println!("{script}: {:.1?}", began.elapsed());
            failures.lock().unwrap().extend(failure);
        }
    };

    // Scripts often wait, so one thread more than there are cores keeps these busy.
    let threads = std::thread::available_parallelism().unwrap().get() + 1;
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

/// The paths of all scripts, or of those that contain one of the words in `BEAM_SCRIPTS`.
fn chosen_scripts() -> Vec<String> {
    let mut scripts = Vec::new();
    for folder in FOLDERS {
        for file in source(folder).read_dir().unwrap() {
            scripts.push(format!("{folder}/{}", file.unwrap().file_name().display()));
        }
    }
    if let Ok(words) = std::env::var("BEAM_SCRIPTS") {
        scripts.retain(|script| words.split_whitespace().any(|word| script.contains(word)));
    }
    assert!(!scripts.is_empty(), "BEAM_SCRIPTS names no script");
    scripts.sort();
    scripts
}
