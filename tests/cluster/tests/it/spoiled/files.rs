//! The files of all nodes as plain data, and what can happen to them.

use anyhow::{Result, ensure};
use beam_wire::env::Env;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The content of each file, by a path such as `node-va/log/meta`.
#[derive(Clone, Default)]
pub struct Files(BTreeMap<PathBuf, Bytes>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// This also applies to a directory.
    Delete,
    Empty,
    Zero,
    Shorten,
    Flip,
}

/// A fault of one file or directory.
#[derive(Clone, Debug)]
pub struct Harm(pub Fault, pub PathBuf);

impl Files {
    /// Reads all that is below a directory.
    pub fn read(root: &Path) -> Result<Files> {
        let mut files = Files::default();
        let mut directories = vec![root.to_owned()];
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory)? {
                let path = entry?.path();
                if path.is_dir() {
                    directories.push(path);
                } else {
                    files.0.insert(path.strip_prefix(root)?.into(), fs::read(&path)?.into());
                }
            }
        }
        Ok(files)
    }

    pub fn write(&self, root: &Path) -> Result<()> {
        for (path, content) in &self.0 {
            let path = root.join(path);
            fs::create_dir_all(path.parent().expect("it is below the root"))?;
            fs::write(path, content)?;
        }
        Ok(())
    }

    /// Returns each fault that changes a file of a node, and the loss of each of its directories.
    pub fn harms(&self, node: &str) -> Vec<Harm> {
        let mut harms = Vec::new();
        let mut directories = BTreeSet::new();
        for (path, content) in self.below(Path::new(node)) {
            let faults: &[Fault] = match content.is_empty() {
                true => &[Fault::Delete],
                false => &[Fault::Delete, Fault::Empty, Fault::Zero, Fault::Shorten, Fault::Flip],
            };
            harms.extend(faults.iter().map(|fault| Harm(*fault, path.clone())));
            directories.extend(path.ancestors().skip(1).filter(|path| path.iter().count() > 1));
        }
        harms.extend(directories.into_iter().map(|path| Harm(Fault::Delete, path.into())));
        harms
    }

    /// Applies a fault. `chance` chooses the length that remains, or the bit.
    pub fn spoil(&mut self, Harm(fault, path): &Harm, chance: &Env) {
        let mut content = self.0.get(path).map(|content| content.to_vec()).unwrap_or_default();
        match fault {
            Fault::Delete => return self.0.retain(|file, _| !file.starts_with(path)),
            // An earlier fault has left nothing.
            _ if content.is_empty() => return,
            Fault::Empty => content.clear(),
            Fault::Zero => content.fill(0),
            Fault::Shorten => content.truncate(chance.random_below(content.len())),
            Fault::Flip => {
                // Most bytes of some files are unused zeros.
                let used = Vec::from_iter((0..content.len()).filter(|at| content[*at] != 0));
                let at = if used.is_empty() { 0 } else { used[chance.random_below(used.len())] };
                content[at] ^= 1 << chance.random_below(8);
            }
        }
        self.0.insert(path.clone(), content.into());
    }

    /// Puts back what a fault has touched.
    pub fn put_back(&mut self, Harm(_, path): &Harm, intact: &Files) {
        self.0.extend(intact.below(path).map(|(path, content)| (path.clone(), content.clone())));
    }

    /// Checks that a node still has the files that it has had `before` its start, in their places
    /// or set aside. `usual` is what a start leaves of them without a fault: it removes some, and
    /// writes to others.
    pub fn check_kept(&self, node: &str, before: &Files, usual: &Files) -> Result<()> {
        let node = Path::new(node);
        for (path, content) in before.below(node) {
            let Some(usually) = usual.0.get(path) else { continue };
            let name = path.file_name().expect("it is a file").to_string_lossy();
            let is_kept = self.below(node).any(|(found, found_content)| {
                let has_name = found.to_string_lossy().ends_with(&*name);
                has_name && (found_content == content || usually != content)
            });
            ensure!(is_kept, "{} was deleted or overwritten", path.display());
        }
        Ok(())
    }

    fn below(&self, path: &Path) -> impl Iterator<Item = (&PathBuf, &Bytes)> {
        self.0.iter().filter(move |(file, _)| file.starts_with(path))
    }
}
