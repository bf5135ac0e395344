//! What `beam serve` has done to its database, so that a restart with the same command does not do
//! it again.
//!
//! To load a file again would bring back facts that were deleted since. If the file has changed,
//! its blank nodes would also be there twice. So each file is loaded once, and is known afterwards
//! by its name or by its content. So is each directory: a file that appears in it later may be an
//! export of this very database. After a change of either, the user must decide.

use super::folder::Folder;
use crate::output::logging::note;
use anyhow::{Context, Result, ensure};
use beam_disk::private;
use beam_load::plural::count;
use beam_server::local::node_directory;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The file with the state. It lies in the directory of the node, so that it is moved and deleted
/// with the data that it describes.
const FILE: &str = "serve.json";

/// What earlier starts of `beam serve` have done to the database.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct State {
    #[serde(skip)]
    directory: PathBuf,
    /// The canonical path of the database's folder.
    #[serde(skip)]
    root: PathBuf,
    /// [`Source::graph`] of this start.
    #[serde(skip)]
    pub graph: String,
    /// The database was created by `beam serve`, and does not have its first settings yet.
    pub is_new: bool,
    loaded: Vec<Source>,
    /// The names of the directories that were loaded.
    #[serde(default)]
    directories: BTreeSet<String>,
    /// The name of the file of tokens at the last start.
    #[serde(default)]
    tokens: Option<String>,
}

/// A file as it was when it was loaded.
#[derive(Clone, Serialize, Deserialize)]
pub struct Source {
    /// Relative to the folder of the database if it is below it, because that folder may move.
    name: String,
    bytes: u64,
    /// The inode and the time of its last change, which programs cannot set back.
    #[serde(default)]
    status: Option<(u64, i64, i64)>,
    blake3: String,
    /// The graph that it was to be loaded into, as the user has named it; empty for none.
    #[serde(default)]
    graph: Option<String>,
}

impl State {
    /// Whether `beam serve` has run the node of this directory.
    pub fn exists(directory: &Path) -> bool {
        directory.join(FILE).exists()
    }

    /// Reads the state of the node of a folder, or creates it. The node must not have started yet.
    /// One that `has_backup` gets its settings from there.
    pub fn open(folder: &Folder, has_backup: bool) -> Result<State> {
        let directory = node_directory(&folder.data, &folder.node.name);
        let path = directory.join(FILE);
        let known: State = match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes).with_context(|| {
                format!(
                    "{} is damaged: delete it, and start without the files that are loaded already",
                    path.display()
                )
            })?,
            Err(error) if error.kind() == ErrorKind::NotFound => State::default(),
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        };
        // An empty node of a larger cluster copies the data from the others.
        let is_empty = folder.is_single_node()
            && ["log", "view"].iter().all(|role| !directory.join(role).exists());
        let state =
            if is_empty { State { is_new: !has_backup, ..State::default() } } else { known };
        let root = canonical(&folder.data.with_file_name("."));
        let state = State { directory, root, ..state };
        if is_empty || !path.exists() {
            state.save()?;
        }
        Ok(state)
    }

    /// Writes the state to disk.
    pub fn save(&self) -> Result<()> {
        let path = self.directory.join(FILE);
        let write = || -> io::Result<()> {
            private::create_directory(&self.directory)?;
            private::write(&path, &serde_json::to_vec_pretty(self)?)
        };
        write().with_context(|| format!("cannot write {}", path.display()))
    }

    /// Whether this file, or one in this directory, was loaded.
    pub fn has_loaded(&self, path: &Path) -> bool {
        let name = self.name_of(path);
        self.loaded.iter().any(|source| Path::new(&source.name).starts_with(&name))
    }

    /// Fails if the last start has had other tokens: a restart must not open the database.
    pub fn check_keeps_tokens(&self, tokens: Option<&Path>) -> Result<()> {
        let Some(name) = &self.tokens else { return Ok(()) };
        ensure!(
            tokens.is_some_and(|file| self.name_of(file) == *name),
            "this database was served with the tokens of {name}: name that file with --tokens, or \
             serve it without tokens with --no-tokens"
        );
        Ok(())
    }

    /// Notes the tokens of this start, and lets some changed files count as loaded.
    pub fn note_start(
        &mut self,
        tokens: Option<&Path>,
        kept: impl Iterator<Item = Source>,
    ) -> Result<()> {
        let kept = BTreeMap::from_iter(kept.map(|source| (source.name.clone(), source)));
        let tokens = tokens.map(|file| self.name_of(file));
        // A restart must work on a full disk.
        if kept.is_empty() && tokens == self.tokens {
            return Ok(());
        }
        self.tokens = tokens;
        self.loaded.retain(|source| !kept.contains_key(&source.name));
        self.add(kept.into_values())
    }

    /// Returns the files whose names or directories were loaded, and whose content was not. It
    /// blocks, as [`State::unloaded`] does.
    pub fn changed(&self, files: &[PathBuf]) -> Result<Vec<(PathBuf, Source)>> {
        let names = BTreeSet::from_iter(self.loaded.iter().map(|source| &source.name));
        let is_known = |file: &&PathBuf| {
            let name = self.name_of(file);
            names.contains(&name)
                || self.directories.iter().any(|known| Path::new(&name).starts_with(known))
        };
        self.with_new_content(files.iter().filter(is_known).cloned().collect())
    }

    fn with_new_content(&self, files: Vec<PathBuf>) -> Result<Vec<(PathBuf, Source)>> {
        let by_name =
            BTreeMap::from_iter(self.loaded.iter().rev().map(|source| (&source.name, source)));
        let contents = BTreeSet::from_iter(self.loaded.iter().map(|source| &source.blake3));
        let mut new = Vec::new();
        for file in files {
            let name = self.name_of(&file);
            let before = by_name.get(&name).copied();
            let now = Source::read(&file, name, before, &self.graph)
                .with_context(|| format!("cannot load {}", file.display()))?;
            let is_loaded = match before {
                Some(before) => {
                    before.blake3 == now.blake3
                        && before.graph.as_ref().is_none_or(|graph| *graph == self.graph)
                }
                None => contents.contains(&now.blake3),
            };
            if !is_loaded {
                new.push((file, now));
            }
        }
        Ok(new)
    }

    /// Returns those of these files that were never loaded, and reports the others. It reads all
    /// that may have changed, so it blocks.
    pub fn unloaded(&self, files: Vec<PathBuf>) -> Result<Vec<(PathBuf, Source)>> {
        let all = files.len();
        let unloaded = self.with_new_content(files)?;
        let unchanged = (all - unloaded.len()) as u64;
        if unchanged > 0 {
            note(format_args!(
                "Skipped {} that an earlier start has loaded.",
                count(unchanged, "file")
            ));
        }
        Ok(unloaded)
    }

    /// Notes that files are loaded completely.
    pub fn add(&mut self, sources: impl Iterator<Item = Source>) -> Result<()> {
        self.loaded.extend(sources);
        self.save()
    }

    /// Notes that the directories among these paths are loaded completely.
    pub fn add_directories(&mut self, paths: &[PathBuf]) -> Result<()> {
        let names = paths.iter().filter(|path| path.is_dir()).map(|path| self.name_of(path));
        let new: Vec<String> = names.filter(|name| !self.directories.contains(name)).collect();
        if new.is_empty() {
            return Ok(());
        }
        self.directories.extend(new);
        self.save()
    }

    /// The same name, however the path is written. Names below the folder begin with `.`, which is
    /// the folder's own.
    fn name_of(&self, path: &Path) -> String {
        let path = canonical(path);
        let below_root = path.strip_prefix(&self.root).map(|below| Path::new(".").join(below));
        below_root.as_ref().unwrap_or(&path).to_string_lossy().into_owned()
    }
}

impl Source {
    /// The content is not read if size and status are as `before`.
    fn read(file: &Path, name: String, before: Option<&Source>, graph: &str) -> Result<Source> {
        let metadata = fs::metadata(file)?;
        ensure!(
            metadata.is_file(),
            "it is no regular file; load a pipe with `beam load` while the database runs"
        );
        let bytes = metadata.len();
        let status = Some((metadata.ino(), metadata.ctime(), metadata.ctime_nsec()));
        let is_untouched = |before: &&Source| (before.bytes, before.status) == (bytes, status);
        let blake3 = match before.filter(is_untouched) {
            Some(before) => before.blake3.clone(),
            None => blake3::Hasher::new().update_reader(File::open(file)?)?.finalize().to_string(),
        };
        Ok(Source { name, bytes, status, blake3, graph: Some(graph.to_owned()) })
    }
}

/// An absolute path without links and `..` in its directories. The file itself may be gone, or a
/// link that leads elsewhere now.
fn canonical(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = match absolute.parent().zip(absolute.file_name()).filter(|_| !absolute.is_dir())
    {
        Some((directory, name)) => directory.canonicalize().map(|directory| directory.join(name)),
        None => absolute.canonicalize(),
    };
    resolved.unwrap_or(absolute)
}
