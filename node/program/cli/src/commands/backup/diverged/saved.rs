//! The directory with the changes of all databases: `NAME.rdfp` for each one that has any, and the
//! list `databases.json`, which is written last.

use super::{Counts, explain, is_before_history, write_patch};
use anyhow::{Context, Result, ensure};
use beam_client::{Client, DatabaseName};
use beam_disk::private;
use beam_wire::database::{Database, DatabaseId};
use beam_wire::{LogIndex, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

const LIST: &str = "databases.json";
const VERSION: u16 = 1;

/// The content of the list.
#[derive(Serialize, Deserialize)]
struct List {
    version: u16,
    fork: String,
    databases: Vec<Change>,
}

/// A database that is not as it was at the fork.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    pub name: DatabaseName,
    pub fate: Fate,
    /// When the database that now has this name was created.
    #[serde(skip)]
    created: LogIndex,
}

/// What has happened to a name after the fork.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    Written,
    Created,
    Dropped,
    /// The database of this name was dropped, and created again.
    Replaced,
}

impl Change {
    /// Where its patch is; a dropped database has none.
    pub fn patch_in(&self, directory: &Path) -> Option<PathBuf> {
        (self.fate != Fate::Dropped).then(|| directory.join(format!("{}.rdfp", self.name)))
    }
}

/// `written` has the last write of each database. Without it, all may have changes.
pub fn changes<'a>(
    catalog: impl IntoIterator<Item = &'a Database>,
    written: Option<&[(DatabaseId, LogIndex)]>,
    fork: LogIndex,
) -> Vec<Change> {
    let mut by_name: BTreeMap<&DatabaseName, Vec<&Database>> = BTreeMap::new();
    for database in catalog {
        by_name.entry(&database.name).or_default().push(database);
    }
    let change = |(name, all): (&DatabaseName, Vec<&Database>)| {
        let was_dropped =
            all.iter().any(|database| database.created <= fork && database.dropped > Some(fork));
        let current = all.iter().find(|database| database.dropped.is_none());
        let was_written = |id| {
            written.is_none_or(|written| written.iter().any(|(of, last)| *of == id && *last > fork))
        };
        let fate = match current {
            None => was_dropped.then_some(Fate::Dropped),
            Some(_) if was_dropped => Some(Fate::Replaced),
            Some(current) if current.created > fork => Some(Fate::Created),
            Some(current) => was_written(current.id).then_some(Fate::Written),
        };
        Some(Change {
            name: name.clone(),
            fate: fate?,
            created: current.map_or(fork, |current| current.created),
        })
    };
    by_name.into_iter().filter_map(change).collect()
}

/// A database whose history lacks the fork is listed without a patch, and makes the command fail
/// after all others are saved.
pub async fn save(
    client: &Client,
    directory: &Path,
    changes: &[Change],
    fork: Version,
    newest: Version,
) -> Result<()> {
    let place = directory.display();
    private::create_directory(directory).with_context(|| format!("cannot create {place}"))?;
    ensure!(
        fs::read_dir(directory)?.next().is_none(),
        "{place} is not empty: name a new directory"
    );

    let mut databases = Vec::new();
    let mut unsaved = Vec::new();
    for change in changes {
        let Change { name, fate, created } = change;
        let Some(path) = change.patch_in(directory) else {
            eprintln!("`{name}`: dropped");
            databases.push(change.clone());
            continue;
        };
        let file = private::create_file(&path)
            .with_context(|| format!("cannot write {}", path.display()))?;
        match write_patch(
            &client.database(name.as_str()),
            *created,
            fork,
            newest,
            BufWriter::new(&file),
        )
        .await
        {
            Ok(counts) if counts == Counts::default() && *fate == Fate::Written => {
                fs::remove_file(&path)?;
                continue;
            }
            Ok(counts) => {
                file.sync_all()?;
                eprintln!("`{name}`: {counts}");
            }
            Err(error) if is_before_history(&error) => {
                fs::remove_file(&path)?;
                unsaved.push((format!("`{name}`"), error));
            }
            Err(error) => {
                return Err(
                    error.context(format!("cannot save `{name}`: delete {place}, and try again"))
                );
            }
        }
        databases.push(change.clone());
    }

    let list =
        serde_json::to_vec_pretty(&List { version: VERSION, fork: fork.to_string(), databases })?;
    private::write(&directory.join(LIST), &list)
        .with_context(|| format!("cannot write {place}/{LIST}"))?;
    let names = Vec::from_iter(unsaved.iter().map(|(name, _)| name.as_str())).join(", ");
    match unsaved.pop() {
        Some((_, error)) => Err(explain(error, fork)
            .context(format!("the changes of {names} are NOT saved; {place} has all others"))),
        None => {
            eprintln!(
                "saved the changes after version {fork}, up to {newest}. At the successor: beam \
                 backup apply {place}"
            );
            Ok(())
        }
    }
}

/// The changes in a directory.
pub fn read(directory: &Path) -> Result<Vec<Change>> {
    let path = directory.join(LIST);
    let text = beam_wire::env::text::read_text(&path).with_context(|| {
        format!(
            "cannot read {}: name a directory that `beam backup diverged --into` has completed",
            path.display()
        )
    })?;
    let list: List =
        serde_json::from_str(&text).with_context(|| format!("{} is invalid", path.display()))?;
    ensure!(
        list.version == VERSION,
        "{} has version {}: use the release of Beam that has written it",
        path.display(),
        list.version
    );
    Ok(list.databases)
}
