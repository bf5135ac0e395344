//! The names of formats and compressions: the same in options and file extensions, for reading and
//! writing.

use std::path::Path;

/// An RDF syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One triple per line.
    NTriples,
    /// One quad per line.
    NQuads,
    /// Triples with abbreviations.
    Turtle,
    /// Turtle with graphs.
    TriG,
    /// The XML syntax.
    RdfXml,
    /// The JSON syntax.
    JsonLd,
}

impl Format {
    /// The names of the formats, which are also their file extensions.
    pub const NAMES: [&str; 6] = ["nt", "nq", "ttl", "trig", "rdf", "jsonld"];

    /// The name of the format.
    pub fn name(self) -> &'static str {
        match self {
            Format::NTriples => "nt",
            Format::NQuads => "nq",
            Format::Turtle => "ttl",
            Format::TriG => "trig",
            Format::RdfXml => "rdf",
            Format::JsonLd => "jsonld",
        }
    }

    /// The format of this name.
    pub fn from_name(name: &str) -> Option<Format> {
        Some(match name.to_ascii_lowercase().as_str() {
            "nt" | "ntriples" => Format::NTriples,
            "nq" | "nquads" => Format::NQuads,
            // Most files that are called N3 use nothing beyond Turtle.
            "ttl" | "turtle" | "n3" => Format::Turtle,
            "trig" => Format::TriG,
            "rdf" | "xml" | "rdfxml" | "owl" => Format::RdfXml,
            "jsonld" | "json-ld" => Format::JsonLd,
            _ => return None,
        })
    }

    /// The format by the file's extension, before that of a compression.
    pub fn of_path(path: &Path) -> Option<Format> {
        let name = path.file_name()?.to_string_lossy();
        let (name, _) = Compression::of_name(&name);
        Format::from_name(name.rsplit_once('.')?.1)
    }

    /// The format of a name or a media type that says RDF-star. Beam only reads those.
    pub fn of_star_name(name: &str) -> Option<Format> {
        Some(match name.to_ascii_lowercase().as_str() {
            "nts" => Format::NTriples,
            "nqs" => Format::NQuads,
            "ttls"
            | "turtlestar"
            | "application/x-turtlestar"
            | "text/x-turtlestar"
            | "text/turtle-star" => Format::Turtle,
            "trigs" | "trigstar" | "application/x-trigstar" | "application/trig-star" => {
                Format::TriG
            }
            _ => return None,
        })
    }

    /// As [`Format::of_path`], for a file that says RDF-star.
    pub fn of_star_path(path: &Path) -> Option<Format> {
        let name = path.file_name()?.to_string_lossy();
        Format::of_star_name(Compression::of_name(&name).0.rsplit_once('.')?.1)
    }

    /// The format of a file that is read, by its extension.
    pub fn of_input(path: &Path) -> Option<Format> {
        Format::of_path(path).or_else(|| Format::of_star_path(path))
    }
}

/// A format that only the programs of another store exchange. No content shows it, so it needs its
/// extension or its media type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerFormat {
    /// RDF Thrift, of Jena.
    Thrift,
    /// RDF/JSON, of RDF4J and Jena.
    RdfJson,
}

impl PeerFormat {
    /// The format with this extension or media type.
    pub fn from_name(name: &str) -> Option<PeerFormat> {
        match name {
            "trdf" | "rt" | "application/rdf+thrift" => Some(PeerFormat::Thrift),
            "rj" | "application/rdf+json" => Some(PeerFormat::RdfJson),
            _ => None,
        }
    }
}

/// A compression of whole files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// `.gz`
    Gzip,
    /// `.zst`
    Zstandard,
    /// `.bz2`
    Bzip2,
    /// `.xz`
    Xz,
}

impl Compression {
    const ALL: [Compression; 4] =
        [Compression::Gzip, Compression::Zstandard, Compression::Bzip2, Compression::Xz];

    /// The file extension, without a dot.
    pub fn extension(self) -> &'static str {
        match self {
            Compression::Gzip => "gz",
            Compression::Zstandard => "zst",
            Compression::Bzip2 => "bz2",
            Compression::Xz => "xz",
        }
    }

    /// Splits the extension of a compression from a file name.
    pub fn of_name(name: &str) -> (&str, Option<Compression>) {
        let Some((rest, extension)) = name.rsplit_once('.') else { return (name, None) };
        let found =
            Compression::ALL.into_iter().find(|c| c.extension().eq_ignore_ascii_case(extension));
        (if found.is_some() { rest } else { name }, found)
    }

    /// The compression that begins with these bytes.
    pub fn of_bytes(first: &[u8]) -> Option<Compression> {
        Some(match first {
            [0x1f, 0x8b, ..] => Compression::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Compression::Zstandard,
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Compression::Bzip2,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Compression::Xz,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_are_told_by_names() {
        let of = |path: &str| Format::of_path(Path::new(path));
        assert_eq!(of("dir/a.nt"), Some(Format::NTriples));
        assert_eq!(of("a.b.nq.gz"), Some(Format::NQuads));
        assert_eq!([of("a.TTL"), of("a.n3")], [Some(Format::Turtle); 2]);
        assert_eq!(of("a.trig.zst"), Some(Format::TriG));
        assert_eq!(of("a.owl.BZ2"), Some(Format::RdfXml));
        assert_eq!(of("a.jsonld.xz"), Some(Format::JsonLd));
        assert_eq!(
            (of("a.csv"), of("nt"), of("nt.gz"), of("package.json")),
            (None, None, None, None)
        );
        assert!(
            Format::NAMES
                .iter()
                .all(|name| Format::from_name(name).map(Format::name) == Some(name))
        );
    }

    #[test]
    fn compressions_are_told_by_names() {
        assert_eq!(Compression::of_name("a.nt.GZ"), ("a.nt", Some(Compression::Gzip)));
        assert_eq!(Compression::of_name("a.nt"), ("a.nt", None));
        assert_eq!(Compression::of_name("xz"), ("xz", None));
    }
}
