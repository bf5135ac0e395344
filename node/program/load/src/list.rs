//! The list of what a load has skipped or repaired: for each entry its place and its message as a
//! comment, then the text that was skipped. Lines of N-Triples and N-Quads can be corrected there,
//! and loaded from there.

use beam_rdf::read::ReadError;
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The name of the list of skipped parts, if the caller chooses none.
pub const SKIPPED: &str = "beam-skipped.txt";
/// The same for repairs.
pub const REPAIRED: &str = "beam-repaired.txt";

/// Clones write to the same file, which is created for the first entry.
#[derive(Clone)]
pub struct List(Arc<Mutex<Inner>>);

struct Inner {
    path: Option<PathBuf>,
    /// The path of a new file, before its number.
    default: PathBuf,
    file: Option<BufWriter<File>>,
    count: u64,
}

impl List {
    /// Without a path, a new file is created at `default`, with a number in its name if that
    /// exists.
    pub fn new(path: Option<PathBuf>, default: &Path) -> List {
        List(Arc::new(Mutex::new(Inner {
            path,
            default: default.to_owned(),
            file: None,
            count: 0,
        })))
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn add(&self, error: &ReadError) -> io::Result<()> {
        let mut inner = self.inner();
        inner.count += 1;
        let file = inner.file()?;
        // A message may quote a line break.
        writeln!(file, "# {}", error.to_string().replace(['\n', '\r'], " "))?;
        match error.skipped.as_deref() {
            None | Some("") => Ok(()),
            Some(text) => writeln!(file, "{text}"),
        }
    }

    /// Writes everything to disk. Returns the number of entries and the file; none if the list is
    /// empty.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn finish(&self) -> io::Result<Option<(u64, PathBuf)>> {
        let mut inner = self.inner();
        if let Some(file) = &mut inner.file {
            file.flush()?;
        }
        Ok(inner.path.clone().filter(|_| inner.count > 0).map(|path| (inner.count, path)))
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn file(&mut self) -> io::Result<&mut BufWriter<File>> {
        if self.file.is_none() {
            let file = match &self.path {
                Some(path) => File::create(path)?,
                None => self.create()?,
            };
            self.file = Some(BufWriter::new(file));
        }
        Ok(self.file.as_mut().expect("it was created above"))
    }

    /// Creates a file with a new name: somebody may be correcting an older one.
    fn create(&mut self) -> io::Result<File> {
        let first = self.default.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let names = (2..).map(|number| first.replace('.', &format!("-{number}.")));
        for name in std::iter::once(first.clone()).chain(names) {
            let path = self.default.with_file_name(name);
            match OpenOptions::new().write(true).create_new(true).open(&path) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                created => {
                    self.path = Some(path);
                    return created;
                }
            }
        }
        unreachable!("there are always more names")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn entries_name_the_place_and_older_lists_stay() {
        let home = tempfile::tempdir().unwrap();
        let error = |skipped: &str| ReadError {
            file: "a.nt".into(),
            line: Some(2),
            column: Some(17),
            message: "invalid\n".into(),
            skipped: Some(skipped.into()),
            is_incomplete: false,
        };
        assert_eq!(List::new(None, &home.path().join(SKIPPED)).finish().unwrap(), None);
        for name in [SKIPPED, "beam-skipped-2.txt"] {
            let skipped = List::new(None, &home.path().join(SKIPPED));
            skipped.add(&error("<a> <b>")).unwrap();
            skipped.clone().add(&error("")).unwrap();
            assert_eq!(skipped.finish().unwrap(), Some((2, home.path().join(name))));
            let text = fs::read_to_string(home.path().join(name)).unwrap();
            assert_eq!(text, "# a.nt:2:17: invalid \n<a> <b>\n# a.nt:2:17: invalid \n");
        }
        let nowhere = List::new(Some(home.path().join("none/list")), home.path());
        assert!(nowhere.add(&error("")).is_err());
    }
}
