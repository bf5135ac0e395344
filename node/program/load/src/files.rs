//! Which files to load: those that are named, and all RDF files in directories.

use crate::list::{REPAIRED, SKIPPED};
use beam_rdf::format::Format;
use beam_rdf::read::{Options, ReadError, is_stdin, may_be_rdf};
use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The endings of the names of old copies.
const OF_COPIES: [&str; 4] = ["~", ".bak", ".old", ".orig"];

/// The files of a load.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// In the order of the arguments; those of a directory by name.
    pub found: Vec<PathBuf>,
    /// Files in directories that have no RDF.
    pub others: Vec<PathBuf>,
    /// The directories among the arguments that have no RDF file.
    pub empty_directories: Vec<PathBuf>,
}

/// Finds all files before any is loaded, so that a missing one or an unknown format is noticed at
/// once. Hidden files in directories are ignored.
///
/// # Errors
/// If a file can't be found, or its format is unknown.
pub fn find(paths: &[PathBuf], options: &Options) -> Result<Files, ReadError> {
    let (mut files, mut visited) = (Files::default(), HashSet::new());
    for path in paths {
        if is_stdin(path)
            || !fs::metadata(options.file_of(path)).map_err(|error| failed(path, &error))?.is_dir()
        {
            check(path, options)?;
            files.found.push(path.clone());
        } else {
            let (found, directories) = (files.found.len(), visited.len());
            files.search(path, &mut visited)?;
            if files.found.len() == found && visited.len() > directories {
                files.empty_directories.push(path.clone());
            }
        }
    }
    Ok(files)
}

/// Fails if a file is no RDF. A pipe can be read only once, so it is not looked at.
fn check(path: &Path, options: &Options) -> Result<(), ReadError> {
    let is_regular = !is_stdin(path) && options.file_of(path).is_file();
    if is_regular { options.open(path, Some(0)).map(drop) } else { Ok(()) }
}

/// Whether a file in a directory is loaded. The copy that an editor or a person has left has old
/// facts, so it is neither loaded nor left out unasked.
fn has_facts(path: &Path) -> Result<bool, ReadError> {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if !path.is_file() {
        return Ok(Format::of_input(path).is_some());
    }
    if [SKIPPED, REPAIRED].contains(&name.as_str()) || !may_be_rdf(path) {
        return Ok(false);
    }
    if !OF_COPIES.iter().any(|ending| name.ends_with(ending)) {
        return Ok(true);
    }
    let why = "it has RDF, and the name of an old copy: move it away, or name the files to load";
    Err(ReadError::of_file(path, why.into()))
}

fn failed(path: &Path, error: &io::Error) -> ReadError {
    let is_url = path.to_string_lossy().contains("://");
    ReadError::of_file(
        path,
        if is_url {
            "only `beam load` takes URLs, and only those of http and https".into()
        } else {
            error.to_string()
        },
    )
}

impl Files {
    fn search(
        &mut self,
        directory: &Path,
        visited: &mut HashSet<PathBuf>,
    ) -> Result<(), ReadError> {
        let failed = |error: io::Error| failed(directory, &error);
        // A link may lead back to a directory above.
        if !visited.insert(directory.canonicalize().map_err(failed)?) {
            return Ok(());
        }
        let entries = fs::read_dir(directory)
            .and_then(Iterator::collect::<io::Result<Vec<_>>>)
            .map_err(failed)?;
        let is_file = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_file());
        let mut names: Vec<_> =
            entries.iter().map(|entry| (entry.file_name(), is_file(entry))).collect();
        names.sort_unstable();
        for (name, is_file) in
            names.iter().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"."))
        {
            let path = directory.join(name);
            if !is_file && path.is_dir() {
                self.search(&path, visited)?;
            } else if has_facts(&path)? {
                self.found.push(path);
            } else {
                self.others.push(path);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_searched_in_order() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        fs::create_dir_all(at("data/b/c")).unwrap();
        for name in [
            "data/z.nt.gz",
            "data/a.ttl",
            "data/b/c/1.rdf",
            "data/b/notes.txt",
            "data/.hidden.nt",
            "one.dat",
        ] {
            fs::write(at(name), "").unwrap();
        }
        std::os::unix::fs::symlink(at("data"), at("data/b/up")).unwrap();
        let options = Options { format: Some(Format::Turtle), ..Options::default() };
        let files = find(&[at("one.dat"), at("data")], &options).unwrap();
        assert_eq!(
            files.found,
            ["one.dat", "data/a.ttl", "data/b/c/1.rdf", "data/z.nt.gz"].map(at)
        );
        assert_eq!(files.others, [at("data/b/notes.txt")]);
        assert!(
            find(&[at("one.dat")], &Options::default()).unwrap_err().message.contains("--format")
        );
        assert!(
            find(&[at("none.nt")], &Options::default())
                .unwrap_err()
                .to_string()
                .contains("none.nt: No such file")
        );
        let error = find(&["ftp://example.org/a.ttl".into()], &Options::default()).unwrap_err();
        assert!(error.message.contains("only those of http and https"), "{error}");
    }
}
