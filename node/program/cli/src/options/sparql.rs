//! SPARQL on the command line: from an argument, a file or stdin, with the prefixes of the
//! database, and why it was refused.

use anyhow::{Context, Result, bail};
use beam_client::{Client, ClientError, Position, Settings, Statement};
use beam_engine::SourceText;
use beam_rdf::prefixes::Prefixes;
use beam_wire::Code;
use beam_wire::env::text::{NotText, decode};
use std::io::Read;
use std::path::Path;

/// Which facts a text reads.
#[derive(clap::Args, Clone, Copy, Default)]
pub struct Visible {
    /// Read all graphs as one default graph; by default the setting of the database decides
    /// (`beam config`)
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub union_default_graph: Option<bool>,
    /// Also read the facts that follow from the ontology; by default the setting of the database
    /// decides
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub infer: Option<bool>,
    /// Skip the geometries that a spatial function cannot use, instead of failing; by default the
    /// setting of the database decides
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    pub skip_unusable_geometries: Option<bool>,
}

impl Visible {
    /// What is sent for a text.
    pub fn statement(self, written: &SourceText<'_>) -> Statement {
        Statement::new(written.complete())
            .union_default_graph(self.union_default_graph)
            .infer(self.infer)
            .skip_unusable_geometries(self.skip_unusable_geometries)
    }
}

/// SPARQL from the argument, a file or stdin.
pub fn read(argument: &str) -> Result<String> {
    let mut bytes = vec![];
    let name = match argument.strip_prefix('@') {
        Some(file) => {
            bytes = std::fs::read(file).with_context(|| format!("cannot read {file}"))?;
            file
        }
        None if argument == "-" => {
            std::io::stdin().read_to_end(&mut bytes).context("cannot read stdin")?;
            "stdin"
        }
        None if is_file_name(argument) => {
            bail!(
                "{argument:?} is the name of a file, not SPARQL. Write @ before it to run the \
                 file: @{argument}"
            )
        }
        None => return Ok(argument.to_owned()),
    };
    decode(&bytes).map_err(|NotText { line }| {
        anyhow::anyhow!("{name}, line {line}: this is not UTF-8 text. Save the file as UTF-8")
    })
}

/// SPARQL has braces or spaces, except for DESCRIBE<…>.
fn is_file_name(argument: &str) -> bool {
    let is_sparql = argument.contains(|c: char| c.is_whitespace() || matches!(c, '{' | '<'));
    let path = Path::new(argument);
    let has_extension = path
        .extension()
        .is_some_and(|e| ["rq", "ru", "sparql"].iter().any(|known| e.eq_ignore_ascii_case(known)));
    !is_sparql && (has_extension || path.is_file())
}

/// The prefixes that need no declaration: those of the database, and the common ones whose names it
/// does not use.
pub async fn known_prefixes(client: &Client, position: Position) -> Result<Prefixes> {
    Ok(prefixes_of(client.settings(position).await?))
}

/// The same for settings that have been read.
pub fn prefixes_of(settings: Settings) -> Prefixes {
    Prefixes::of_database(&settings.prefixes)
}

/// Why a text was refused, with places as its author sees them.
pub fn explain(error: ClientError, written: &SourceText<'_>) -> anyhow::Error {
    let mistake = if error.code() == Some(Code::Invalid) { written.mistake() } else { None };
    mistake.map_or_else(|| error.into(), Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_is_not_taken_for_sparql() {
        for argument in ["people.rq", "queries/all.SPARQL", "Cargo.toml"] {
            let error = read(argument).unwrap_err().to_string();
            assert!(error.contains(&format!("@{argument}")), "{error}");
        }
        for sparql in ["ASK{}", "DESCRIBE<urn:a.rq>", "CLEAR ALL", "SELECT", "nowhere.txt"] {
            assert_eq!(read(sparql).unwrap(), sparql);
        }
    }
}
