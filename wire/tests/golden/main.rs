//! Compares the encoding of all messages and stored types with `wire/golden/`.
//!
//! There is one file per type, and one line per value: a name, then the bytes in hex.
//! `BEAM_GOLDEN=add` adds missing lines. Existing lines must never change: that would break
//! compatibility, and needs a new format or protocol version instead.

mod backups;
mod calls;
mod config;
mod databases;
mod manual;
mod nouns;
mod open;
mod past;
mod repairs;
mod requests;
mod search;
mod values;
mod views;
mod vitals;

use beam_wire::codec;
use beam_wire::command::Command;
use beam_wire::message::Kind;
use serde::{Serialize, de::DeserializeOwned};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Write};
use std::path::{Path, PathBuf};

/// Sample values, by type and name.
#[derive(Default)]
struct Samples(BTreeMap<String, Vec<(String, String)>>);

impl Samples {
    fn add<T: Serialize + DeserializeOwned + PartialEq + Debug>(&mut self, name: &str, value: T) {
        let bytes = codec::encode(&value);
        assert_eq!(codec::decode::<T>(&bytes).as_ref(), Ok(&value), "{name} does not round-trip");
        self.text(type_name::<T>(), name, hex(&bytes));
    }

    fn text(&mut self, kind: &str, name: &str, text: String) {
        assert!(!name.is_empty() && !name.contains(char::is_whitespace), "{name:?}");
        let of_type = self.0.entry(kind.to_string()).or_default();
        assert!(of_type.iter().all(|(other, _)| other != name), "{kind} {name} twice");
        of_type.push((name.to_string(), text));
    }
}

/// `NodeStatus<LogInfoReply>` is a `NodeStatus`.
fn type_name<T>() -> &'static str {
    let name = std::any::type_name::<T>();
    let name = name.split('<').next().unwrap_or(name);
    name.rsplit("::").next().unwrap_or(name)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("strings grow");
        text
    })
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("golden")
}

fn lines(text: &str) -> Vec<(&str, &str)> {
    text.lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(' '))
        .collect()
}

#[test]
fn encodings_have_not_changed() {
    let mut samples = Samples::default();
    nouns::nouns(&mut samples);
    config::add(&mut samples);
    vitals::add(&mut samples);
    repairs::add(&mut samples);
    databases::add(&mut samples);
    open::add(&mut samples);
    requests::add(&mut samples);
    past::add(&mut samples);
    backups::add(&mut samples);
    search::add(&mut samples, calls::query_text());
    let mut sent = BTreeSet::new();
    for kind in Kind::ALL {
        sent.extend(calls::of_kind(&mut samples, kind));
    }
    sent.remove("()");
    for name in sent {
        assert!(samples.0.contains_key(name), "the message type {name} has no sample");
    }
    let add = std::env::var("BEAM_GOLDEN").is_ok_and(|how| how == "add");
    let mut wrong = Vec::new();
    for (kind, values) in &samples.0 {
        let path = folder().join(format!("{kind}.txt"));
        let mut text = std::fs::read_to_string(&path).unwrap_or_default();
        let known: BTreeMap<String, String> =
            lines(&text).into_iter().map(|(a, b)| (a.into(), b.into())).collect();
        for (name, bytes) in values {
            match known.get(name) {
                Some(golden) if golden == bytes => {}
                Some(golden) => {
                    wrong.push(format!("{kind} {name} was\n  {golden}\nand is now\n  {bytes}"))
                }
                None if add => writeln!(text, "{name} {bytes}").expect("strings grow"),
                None => wrong
                    .push(format!("{kind} {name} has no golden bytes: run with BEAM_GOLDEN=add")),
            }
        }
        for name in known.keys().filter(|name| values.iter().all(|(other, _)| other != *name)) {
            wrong.push(format!("{kind} {name} has golden bytes, but no sample"));
        }
        if add {
            std::fs::write(&path, text).unwrap();
        }
    }
    for entry in std::fs::read_dir(folder()).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        if file.strip_suffix(".txt").is_none_or(|kind| !samples.0.contains_key(kind)) {
            wrong.push(format!("golden/{file} belongs to no type"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// All types in the message modules must have a sample.
#[test]
fn every_type_of_a_message_has_golden_bytes() {
    /// Types that are part of the samples of other types.
    const PARTS: [&str; 74] = [
        "Counters",
        "Packets",
        "Room",
        "ViewSpace",
        "Uncommitted",
        "InDatabase",
        "DatabaseChange",
        "CutSummary",
        "Validation",
        "Search",
        "TextStatistics",
        "Hit",
        "Span",
        "GraphChoice",
        "Changed",
        "EntryEffect",
        "Mark",
        "MarkKey",
        "Subset",
        "TransactionRecord",
        "Revert",
        "OnConflict",
        "Reverted",
        "Receipt",
        "QueryText",
        "Suspect",
        "Incident",
        "Traversal",
        "Transition",
        "Operator",
        "Traffic",
        "FileHashes",
        "Dataset",
        "GraphSet",
        "Histogram",
        "CallMetrics",
        "Change",
        "MemberName",
        "Apply",
        "Plan",
        "Member",
        "EpochStart",
        "RoundTrip",
        "KeyInterval",
        "CopiedFact",
        "CopiedTerm",
        "Served",
        "RangeChecksum",
        "ScanReport",
        "ViewState",
        "Instance",
        "Lane",
        "Entry",
        "Proposal",
        "Envelope",
        "RecoverOrder",
        "LogIdentity",
        "LeaderId",
        "Proposed",
        "Place",
        "Lineage",
        "Base",
        "Standing",
        "RecoverPart",
        "LogEnd",
        "Opened",
        "Graphs",
        "TransactionKeyError",
        "Switch",
        "Record",
        "Action",
        "Withheld",
        "Noticed",
        "ReadPatterns",
    ];
    let mut missing = Vec::new();
    for source in message_sources() {
        for line in source.lines() {
            let declared =
                line.strip_prefix("pub struct ").or_else(|| line.strip_prefix("pub enum "));
            let Some(declared) = declared else { continue };
            let name: String = declared.chars().take_while(|c| c.is_alphanumeric()).collect();
            let golden = folder().join(format!("{name}.txt"));
            if !PARTS.contains(&name.as_str()) && !golden.exists() {
                missing.push(name);
            }
        }
    }
    assert!(missing.is_empty(), "no golden bytes of {missing:?}");
}

/// The source files of the message modules.
fn message_sources() -> Vec<String> {
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src/message")];
    let mut sources = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => folders.push(path),
                // These files have the mechanism of calls, and no messages.
                false if path.ends_with("kind.rs") || path.ends_with("tagged.rs") => {}
                false => sources.push(std::fs::read_to_string(path).unwrap()),
            }
        }
    }
    sources
}

#[test]
fn golden_bodies_decode() {
    let text = std::fs::read_to_string(folder().join("Body.txt")).unwrap();
    for (name, hex) in lines(&text) {
        let bytes: Vec<u8> = (0..hex.len())
            .step_by(2)
            .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
            .collect();
        assert!(Command::decode(&bytes).is_ok(), "{name}");
    }
}
