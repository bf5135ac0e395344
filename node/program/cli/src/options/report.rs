//! What a command prints about its work: lines for people, or one JSON document for programs.

use serde_json::Value;
use std::fmt::Display;

/// The format of a command's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Output {
    /// For people
    Table,
    /// For programs: one JSON document with a version
    Json,
}

/// The option `--output`.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct Report {
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

impl Report {
    pub fn is_json(self) -> bool {
        self.output == Output::Json
    }

    /// Prints a line for people. With JSON it goes to stderr, so that a plan or a warning is still
    /// seen.
    pub fn line(self, line: impl Display) {
        match self.output {
            Output::Table => println!("{line}"),
            Output::Json => eprintln!("{line}"),
        }
    }

    /// Prints an object for programs, if they have asked for JSON. It gets the version of its
    /// layout.
    pub fn document(self, mut document: Value) {
        if self.is_json() {
            document["version"] = 1.into();
            println!("{document:#}");
        }
    }
}
