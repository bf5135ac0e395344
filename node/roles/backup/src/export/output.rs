//! Where an export is written: a file, which gets its name when it is complete, or stdout. The
//! extension says how it is compressed.

use beam_wire::env::files::{self, Draft, Writers};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Facts are written in small pieces.
const BUFFER_BYTES: usize = 256 << 10;

/// An output. Dropping it before [`Output::finish`] removes the incomplete file.
pub struct Output(BufWriter<Packed>);

enum Packed {
    Plain(Destination),
    Gzip(GzEncoder<Destination>),
    Zstandard(zstd::Encoder<'static, Destination>),
}

enum Destination {
    /// Stdout, a pipe or a device.
    Stream(Box<dyn Write + Send>),
    /// A file in the same directory, to be renamed.
    File(Draft),
}

impl Output {
    /// Stdout.
    pub fn stdout() -> Output {
        Output::to(Packed::Plain(Destination::Stream(Box::new(io::stdout()))))
    }

    /// Creates a file, or replaces it. Until it is complete, it has another name.
    ///
    /// # Errors
    /// If no file can be created there.
    pub fn create(path: &Path) -> io::Result<Output> {
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
        if ["bz2", "xz", "zip"].contains(&extension.as_str()) {
            return Err(io::Error::new(
                io::ErrorKind::Unsupported,
                "exports are compressed as .gz or .zst only",
            ));
        }
        let destination = Destination::open(path)?;
        Ok(Output::to(match extension.as_str() {
            "gz" => Packed::Gzip(GzEncoder::new(destination, Compression::default())),
            "zst" => {
                Packed::Zstandard(zstd::Encoder::new(destination, zstd::DEFAULT_COMPRESSION_LEVEL)?)
            }
            _ => Packed::Plain(destination),
        }))
    }

    fn to(packed: Packed) -> Output {
        Output(BufWriter::with_capacity(BUFFER_BYTES, packed))
    }

    /// Writes what is buffered, durably, and gives a file its name.
    ///
    /// # Errors
    /// If that fails. The file is then removed, and one that had its name before is unchanged.
    pub fn finish(self) -> io::Result<()> {
        let destination = match self.0.into_inner().map_err(io::IntoInnerError::into_error)? {
            Packed::Plain(destination) => destination,
            Packed::Gzip(encoder) => encoder.finish()?,
            Packed::Zstandard(encoder) => encoder.finish()?,
        };
        match destination {
            Destination::Stream(mut stream) => stream.flush(),
            Destination::File(draft) => draft.commit(),
        }
    }
}

impl Destination {
    fn open(path: &Path) -> io::Result<Destination> {
        // A link stays a link.
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let existing = fs::metadata(&path).ok();
        if existing.as_ref().is_some_and(fs::Metadata::is_dir) {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        if existing.as_ref().is_some_and(|existing| !existing.is_file()) {
            return Ok(Destination::Stream(Box::new(File::options().write(true).open(path)?)));
        }
        let mode = existing.map_or(files::ORDINARY, |existing| existing.permissions().mode());
        Ok(Destination::File(Draft::create(&path, mode, Writers::Several)?))
    }
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Destination::Stream(stream) => stream.write(bytes),
            Destination::File(draft) => draft.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Destination::Stream(stream) => stream.flush(),
            Destination::File(draft) => draft.flush(),
        }
    }
}

impl Write for Packed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Packed::Plain(destination) => destination.write(bytes),
            Packed::Gzip(encoder) => encoder.write(bytes),
            Packed::Zstandard(encoder) => encoder.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Packed::Plain(destination) => destination.flush(),
            Packed::Gzip(encoder) => encoder.flush(),
            Packed::Zstandard(encoder) => encoder.flush(),
        }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use beam_rdf::read::{Format, open};
    use std::os::unix::fs::PermissionsExt;

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn a_file_gets_its_name_when_it_is_complete() {
        let home = tempfile::tempdir().unwrap();
        for name in ["a.nt", "a.nt.gz", "a.nt.zst"] {
            let path = home.path().join(name);
            let mut output = Output::create(&path).unwrap();
            output.write_all(b"<x:s> <x:p> <x:o> .\n").unwrap();
            assert!(!path.exists());
            output.finish().unwrap();
            assert_eq!(open(&path, Some(Format::NTriples), 1).unwrap().count(), 1, "{name}");
            assert_ne!(fs::metadata(&path).unwrap().permissions().mode() & 0o400, 0);
        }
        assert_eq!(names(home.path()).len(), 3);
    }

    #[test]
    fn a_failed_export_leaves_what_was_there() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("a.nt");
        fs::write(&path, "before").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        let mut output = Output::create(&path).unwrap();
        output.write_all(&[b'x'; 2 * BUFFER_BYTES]).unwrap();
        assert_eq!(names(home.path()).len(), 2);
        drop(output);
        assert_eq!(
            (names(home.path()), fs::read_to_string(&path).unwrap()),
            (vec!["a.nt".into()], "before".into())
        );
        Output::create(&path).unwrap().finish().unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "");
        assert_eq!(
            fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600,
            "a private file stays private"
        );
    }

    #[test]
    fn links_stay_and_devices_are_written_to() {
        let home = tempfile::tempdir().unwrap();
        let (file, link) = (home.path().join("a.nt"), home.path().join("link.nt"));
        fs::write(&file, "before").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        Output::create(&link).unwrap().finish().unwrap();
        assert!(fs::symlink_metadata(&link).unwrap().is_symlink());
        assert_eq!(fs::read_to_string(&file).unwrap(), "");
        Output::create(Path::new("/dev/null")).unwrap().finish().unwrap();
        assert!(!fs::metadata("/dev/null").unwrap().is_file());
        for refused in ["", "no/a.nt", "a.nt.bz2"] {
            assert!(Output::create(&home.path().join(refused)).is_err(), "{refused}");
        }
    }
}
