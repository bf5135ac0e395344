//! Finds the documents of a file: itself, or the members of its archives. Each gets the parser for
//! its format.

use super::archive::{self, Catalog, Limits, Member, Seekable};
use super::binary::{self, Binary};
use super::budget::Budget;
use super::compression::{self, MAGIC_BYTES, peek, peek_until_error};
use super::content::{self, Content, HEAD_BYTES};
use super::labels::Labels;
use super::lines::{LineFormat, Lines};
use super::rdfjson::RdfJson;
use super::records::{Layout, Records};
use super::thrift::Thrift;
use super::{
    Allowance, Format, Options, Parser, PeerFormat, Progress, ReadError, Source, encoding, failure,
    jsonld, turtle, xml,
};
use crate::format::Compression;
use oxiri::Iri;
use std::fs::File;
use std::io::{self, BufReader, Cursor, Read, Seek};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use url::Url;

/// The archives and compressions around one document, such as the two of `all.zip/a.nt.gz`.
const LAYERS_MAX: usize = 4;
/// An archive that is no file of its own is kept in a temporary one, unless it is this small.
const SPOOLED_BYTES_MAX: usize = 1 << 20;

/// What must be readable of a text to recognise its format.
const HEAD_BYTES_MIN: u64 = 1024;

/// The declaration of a version counts only this near to the beginning of a text.
const VERSION_BYTES_MAX: u64 = 16 << 10;

/// Files with these extensions are no data, although their content may begin like it.
const NO_DATA: [&str; 19] = [
    "md", "rst", "html", "htm", "pdf", "rq", "ru", "sparql", "srx", "shex", "shexc", "xsl", "xslt",
    "svg", "odt", "ods", "odp", "epub", "jar",
];

/// Whether a file has facts, if its name shows that.
pub(super) fn is_rdf_by_name(path: &Path) -> Option<bool> {
    let extension = extension(&path.to_string_lossy());
    let is_rdf = Format::of_input(path).is_some() && extension != "xml"
        || PeerFormat::from_name(&extension).is_some()
        || content::UNREAD.contains(&extension.as_str());
    if is_rdf { Some(true) } else { NO_DATA.contains(&extension.as_str()).then_some(false) }
}

/// Where a text comes from.
pub(super) enum Origin {
    File(PathBuf),
    Stream,
    Body(Allowance),
}

/// The bytes of a file.
pub(super) enum Input {
    /// A regular file, which can be read at any place.
    File(File),
    Stream(Box<dyn Read + Send>),
}

/// A text with its parser.
pub(super) struct Document {
    pub source: Arc<Source>,
    pub parser: Box<dyn Parser>,
    /// Terms that begin with this were relative in the file, if the caller gave no base.
    pub directory: Option<String>,
}

/// The documents of one file.
pub(super) struct Documents {
    options: Options,
    file: String,
    path: Option<PathBuf>,
    allowance: Allowance,
    labels: Arc<Labels>,
    progress: Progress,
    /// The members that are not read yet, the next one last.
    waiting: Vec<(FileLocation, Member)>,
    /// All members so far, among which a document may find its context.
    catalog: Arc<Catalog>,
    /// The limits; none until an archive is found.
    limits: Option<Limits>,
    /// The bytes that have come out of archives.
    expanded: Arc<AtomicU64>,
    /// The bytes of archives that were copied.
    spooled: u64,
    /// The number of members that were taken.
    taken: u64,
}

/// Where in a file some bytes are.
#[derive(Clone, Default)]
struct FileLocation {
    /// The path through its archives, which begins with `/`. It is empty for the file itself.
    member: String,
    layers: usize,
}

/// What some bytes are without their compressions.
enum Unpacked {
    Text(Box<dyn Read + Send>),
    /// An archive, whose members are waiting now.
    Archive,
}

impl Documents {
    /// Returns the first document, too.
    pub fn open(
        options: Options,
        input: Input,
        file: &str,
        origin: Origin,
        labels: Arc<Labels>,
        progress: Progress,
    ) -> Result<(Documents, Document), ReadError> {
        let (path, allowance) = match origin {
            Origin::File(path) => (Some(path), Allowance::of_file()),
            Origin::Stream => (None, Allowance::of_file()),
            Origin::Body(allowance) => (None, allowance),
        };
        let mut documents = Documents {
            options,
            file: file.into(),
            path,
            allowance,
            labels,
            progress,
            waiting: Vec::new(),
            catalog: Arc::default(),
            limits: None,
            expanded: Arc::default(),
            spooled: 0,
            taken: 0,
        };
        let first = documents.first(input)?;
        Ok((documents, first))
    }

    fn first(&mut self, input: Input) -> Result<Document, ReadError> {
        let place = FileLocation::default();
        match self.unpack_file(input).map_err(|error| self.failed(&place, &error))? {
            Unpacked::Text(text) => self.whole_file(text),
            Unpacked::Archive => self.next()?.ok_or_else(|| {
                self.progress.found_no_rdf();
                let others = self.progress.other_members();
                let example =
                    others.names.first().map(|name| format!(", but other files, such as {name}"));
                failure(
                    &self.file,
                    format!("the archive has no RDF file{}", example.unwrap_or_default()),
                )
            }),
        }
    }

    /// The next member that is RDF.
    pub fn next(&mut self) -> Result<Option<Document>, ReadError> {
        while let Some((place, member)) = self.waiting.pop() {
            self.taken += 1;
            match self.member(&place, &member) {
                Ok(Some(document)) => return Ok(Some(document)),
                Ok(None) => {}
                Err(error) => {
                    self.waiting.clear();
                    return Err(error);
                }
            }
        }
        Ok(None)
    }

    fn unpack_file(&mut self, input: Input) -> io::Result<Unpacked> {
        let stream: Box<dyn Read + Send> = match input {
            Input::Stream(stream) => stream,
            Input::File(mut file) => {
                let first = peek(&mut file, MAGIC_BYTES).map(|(first, _)| first)?;
                file.rewind()?;
                if archive::is_zip(&first) {
                    self.limits = Some(Limits::new(file.metadata()?.len()));
                    return self.enter(
                        Box::new(self.progress.count(file)),
                        &FileLocation { member: String::new(), layers: 1 },
                    );
                }
                Box::new(file)
            }
        };
        self.unpack(Box::new(self.progress.count(stream)), FileLocation::default())
    }

    fn unpack(
        &mut self,
        mut bytes: Box<dyn Read + Send>,
        mut place: FileLocation,
    ) -> io::Result<Unpacked> {
        loop {
            let (first, input) = peek(bytes, MAGIC_BYTES)?;
            let compression = Compression::of_bytes(&first);
            if compression.is_none() && !archive::is_zip(&first) {
                return Ok(Unpacked::Text(Box::new(input)));
            }
            place.layers += 1;
            if place.layers > LAYERS_MAX {
                let message = format!("it is packed more than {LAYERS_MAX} times: unpack it first");
                return Err(io::Error::new(io::ErrorKind::QuotaExceeded, message));
            }
            let Some(compression) = compression else {
                let archive = self.spool(input)?;
                return self.enter(archive, &place);
            };
            bytes = compression::decompress(compression, input, &self.allowance)?;
            if let Some(limits) = &self.limits {
                bytes = Box::new(limits.count(bytes, &self.expanded));
            }
        }
    }

    /// Copies an archive, because its directory is at its end.
    fn spool(&mut self, input: impl Read) -> io::Result<Box<dyn Seekable>> {
        let mut copy = tempfile::spooled_tempfile(SPOOLED_BYTES_MAX);
        let mut input = self.allowance.until_cancelled(input);
        let mut buffer = vec![0; super::BUFFER_BYTES];
        loop {
            let count = input.read(&mut buffer)?;
            self.spooled += count as u64;
            if self.spooled > self.allowance.bytes_max() {
                let message = format!(
                    "the archives in it have more than {} bytes",
                    self.allowance.bytes_max()
                );
                return Err(io::Error::new(io::ErrorKind::QuotaExceeded, message));
            }
            // The size of a stream is known only at its end, so the bytes that it has had so far
            // count.
            if self.limits.is_none() {
                Limits::new(self.progress.bytes()).check(self.spooled)?;
            }
            if count == 0 {
                self.limits.get_or_insert_with(|| Limits::new(self.progress.bytes()));
                return Ok(Box::new(copy));
            }
            io::Write::write_all(&mut copy, &buffer[..count]).map_err(|error| {
                io::Error::other(format!(
                    "the archive cannot be copied into the temporary directory (TMPDIR): {error}"
                ))
            })?;
        }
    }

    fn enter(&mut self, archive: Box<dyn Seekable>, place: &FileLocation) -> io::Result<Unpacked> {
        let members = archive::members(
            archive,
            self.limits.as_mut().expect("the first archive has set them"),
        )?;
        let placed = |member: Member| {
            (FileLocation { member: format!("{}/{}", place.member, member.name), ..*place }, member)
        };
        let members = Vec::from_iter(members.into_iter().rev().map(placed));
        self.catalog.add(members.iter().map(|(place, member)| (place.member.as_str(), member)));
        self.waiting.extend(members);
        Ok(Unpacked::Archive)
    }

    /// The document of a file that is no archive.
    fn whole_file(&self, text: Box<dyn Read + Send>) -> Result<Document, ReadError> {
        let place = FileLocation::default();
        if let Some(format) = self.options.format {
            return self.document(&place, text, format, Evidence::Name);
        }
        let peer_format =
            self.options.peer_format.or_else(|| PeerFormat::from_name(&extension(&self.file)));
        let text = match self.of_peer(&place, text, peer_format)? {
            ControlFlow::Break(document) => return Ok(document),
            ControlFlow::Continue(text) => text,
        };
        let named = self.options.expected.or_else(|| Format::of_input(Path::new(&self.file)));
        let (head, text) = self.head(text).map_err(|error| self.failed(&place, &error))?;
        let format = content::choose(&head, named, &extension(&self.file));
        let format = format.map_err(|refusal| {
            if !refusal.is_of_rdf() {
                self.progress.found_no_rdf();
            }
            failure(&self.file, refusal.message(&self.how_to_name()))
        })?;
        self.document(&place, text, format, Evidence::of(format, named))
    }

    /// The document of a text in a format of other stores, or else that text.
    fn of_peer(
        &self,
        place: &FileLocation,
        text: Box<dyn Read + Send>,
        named: Option<PeerFormat>,
    ) -> Result<ControlFlow<Document, Box<dyn Read + Send>>, ReadError> {
        let failed = |error| self.failed(place, &error);
        let (first, text) = peek(text, binary::HEAD_BYTES).map_err(failed)?;
        let (text, progress) = (Box::new(text), self.progress.clone());
        let parser = match named {
            Some(PeerFormat::Thrift) => self.records(
                "RDF Thrift",
                Box::new(Thrift::new(progress)),
                self.options.is_rdf_star,
                text,
            ),
            Some(PeerFormat::RdfJson) => self.rdf_json(text).map_err(failed)?,
            None if binary::is_binary(&first) => {
                self.records("binary RDF", Box::new(Binary::new(progress)), true, text)
            }
            None => return Ok(ControlFlow::Continue(text)),
        };
        // These formats have graphs, and no relative IRIs.
        let graph =
            if self.options.keeps_default_graph { None } else { self.options.graph.clone() };
        let source = Arc::new(Source { graph, ..self.source(self.name(place)) });
        Ok(ControlFlow::Break(Document { source, parser, directory: None }))
    }

    /// The parser of a file in a binary format, which has no encoding.
    fn records(
        &self,
        name: &'static str,
        layout: Box<dyn Layout>,
        is_rdf_star: bool,
        bytes: Box<dyn Read + Send>,
    ) -> Box<dyn Parser> {
        let bytes = BufReader::new(self.allowance.until_cancelled(self.allowance.limit(bytes)));
        let budget = Budget::new(self.allowance.clone(), &self.options);
        Box::new(Records::new(name, layout, is_rdf_star, Box::new(bytes), budget))
    }

    fn rdf_json(&self, text: Box<dyn Read + Send>) -> io::Result<Box<dyn Parser>> {
        let text = BufReader::new(self.allowance.until_cancelled(self.allowance.limit(text)));
        let text = encoding::decoded(text, self.options.encoding, false)?;
        Ok(Box::new(RdfJson::new(text, Budget::new(self.allowance.clone(), &self.options))))
    }

    /// The source of the document that was taken last, as far as it does not depend on the format.
    fn source(&self, file: String) -> Source {
        let Options { sizes, odd_terms, repairs, is_for_deleting, .. } = &self.options;
        Source {
            file,
            graph: None,
            lacks_base: false,
            encoding_example: if self.is_body() {
                "with the option encoding=windows-1252, or with charset=windows-1252 in \
                 Content-Type"
            } else {
                "--encoding windows-1252"
            },
            is_n3: false,
            labels: self.labels.clone(),
            member: self.taken,
            sizes: sizes.clone(),
            literals: self.options.literals,
            odd_terms: *odd_terms,
            repairs: repairs.clone(),
            is_rdf_star: false,
            is_for_deleting: *is_for_deleting,
        }
    }

    /// The document of a member. None for an archive, and for a file that is no RDF.
    fn member(
        &mut self,
        place: &FileLocation,
        member: &Member,
    ) -> Result<Option<Document>, ReadError> {
        let (name, extension) = (self.name(place), extension(&member.name));
        // Most files that end in `.xml` are no RDF, such as the catalog beside an ontology.
        let named = Format::of_input(Path::new(&member.name)).filter(|_| extension != "xml");
        if NO_DATA.contains(&extension.as_str()) {
            self.progress.found_other_member(name);
            return Ok(None);
        }

        let limits = self.limits.as_ref().expect("the first archive has set them");
        let bytes = member
            .open()
            .map(|bytes| self.allowance.until_cancelled(limits.count(bytes, &self.expanded)));
        let text = match bytes.and_then(|bytes| self.unpack(Box::new(bytes), place.clone())) {
            Ok(Unpacked::Archive) => return Ok(None),
            Ok(Unpacked::Text(text)) => text,
            Err(error) => return Err(self.failed(place, &error)),
        };
        let text = match self.of_peer(place, text, PeerFormat::from_name(&extension))? {
            ControlFlow::Break(document) => return Ok(Some(document)),
            ControlFlow::Continue(text) => text,
        };
        let (head, text) = self.head(text).map_err(|error| self.failed(place, &error))?;
        if named.is_some() && head.trim_ascii().is_empty() {
            self.progress.found_empty_member(name.clone());
        }
        let format = match content::choose(&head, named, &extension) {
            Ok(format) if named.is_some() || matches!(Content::of(&head), Content::Rdf(_)) => {
                format
            }
            Err(refusal) if named.is_some() || refusal.is_of_rdf() => {
                return Err(failure(&name, refusal.message("give it its extension")));
            }
            _ => {
                self.progress.found_other_member(name);
                return Ok(None);
            }
        };
        self.document(place, text, format, Evidence::of(format, named)).map(Some)
    }

    /// The beginning of a text as UTF-8, and the whole text.
    fn head(&self, text: Box<dyn Read + Send>) -> io::Result<(Vec<u8>, Box<dyn Read + Send>)> {
        // Damage at the very beginning must not be reported as an unknown format.
        let (_, text) = peek(text, HEAD_BYTES_MIN)?;
        let (first, text) = peek_until_error(text, HEAD_BYTES);
        let mut head = Vec::new();
        // The parser reports bytes that are invalid in the encoding, with their line.
        let _ = encoding::decoded(Cursor::new(first), self.options.encoding, false)?
            .read_to_end(&mut head);
        Ok((head, Box::new(text)))
    }

    fn document(
        &self,
        place: &FileLocation,
        text: Box<dyn Read + Send>,
        format: Format,
        evidence: Evidence,
    ) -> Result<Document, ReadError> {
        let Documents { options, allowance, progress, .. } = self;
        let name = self.name(place);
        if options.keeps_labels && format == Format::RdfXml {
            let message = "RDF/XML changes the labels of blank nodes: export another format for \
                           --blank-nodes";
            return Err(failure(&name, message.into()));
        }
        let text = BufReader::new(allowance.until_cancelled(allowance.limit(text)));
        let text = encoding::decoded(text, options.encoding, format == Format::RdfXml);
        let mut text = text.map_err(|error| self.failed(place, &error))?;
        let mut may_be_star = !matches!(format, Format::RdfXml | Format::JsonLd);
        if may_be_star {
            let (head, whole) = peek_until_error(text, VERSION_BYTES_MAX);
            (may_be_star, text) = (!content::declares_version(&head), Box::new(whole));
        }
        let is_rdf_star = may_be_star
            && matches!(format, Format::Turtle | Format::TriG)
            && (options.is_rdf_star || Format::of_star_path(Path::new(&name)).is_some());

        let is_named_dataset = matches!(format, Format::NQuads | Format::TriG);
        let graph =
            options.graph.clone().filter(|_| !(is_named_dataset && options.keeps_default_graph));
        let path = self.path.as_ref().map(|path| path.join(place.member.trim_start_matches('/')));
        let path = path.map(|path| PathBuf::from_iter(path.components()));
        let url = |path: &Path| Url::from_file_path(path).ok().map(String::from);
        let base = options.base.clone().or_else(|| path.as_deref().and_then(url));
        if let Some(Err(error)) = base.as_deref().map(Iri::parse) {
            return Err(failure(&name, format!("the base IRI is invalid: {error}")));
        }
        let directory = self.path.as_deref().and_then(Path::parent);
        let may_be_relative = !matches!(format, Format::NTriples | Format::NQuads);
        let lacks_base = base.is_none() && may_be_relative;

        let budget = Budget::new(allowance.clone(), options);
        let parser: Box<dyn Parser> = match (format, evidence) {
            (Format::NTriples, Evidence::Name) => {
                Box::new(Lines::new(LineFormat::NTriples, may_be_star, text, options))
            }
            // An export may have many triples before its first quad.
            (Format::NTriples | Format::NQuads, _) => {
                Box::new(Lines::new(LineFormat::NQuads, may_be_star, text, options))
            }
            (Format::Turtle | Format::TriG, _) => {
                let (has_graphs, warns) = (format == Format::TriG, may_be_star && !is_rdf_star);
                Box::new(turtle::Turtle::new(
                    has_graphs,
                    warns,
                    base,
                    text,
                    budget,
                    progress.clone(),
                ))
            }
            (Format::RdfXml, _) => Box::new(xml::Xml::new(base, text, budget, progress.clone())),
            (Format::JsonLd, _) => {
                let sources = self.contexts(place, base.as_deref(), &budget);
                Box::new(jsonld::JsonLd::new(sources, text, budget, progress.clone()))
            }
        };
        let is_n3 = format == Format::Turtle && extension(&name) == "n3";
        let source = Source { graph, lacks_base, is_n3, is_rdf_star, ..self.source(name) };
        let directory =
            directory.filter(|_| options.base.is_none() && may_be_relative).and_then(url);
        Ok(Document { source: Arc::new(source), parser, directory })
    }

    /// Where a document of JSON-LD finds its contexts.
    fn contexts(
        &self,
        place: &FileLocation,
        base: Option<&str>,
        budget: &Budget,
    ) -> jsonld::Sources {
        let sources = jsonld::Sources::new(&self.options, base, &self.file, budget);
        match &self.path {
            _ if !place.member.is_empty() => {
                sources.among(self.catalog.name(), self.catalog.clone(), Path::new(&place.member))
            }
            Some(path) => sources.of_file(path),
            None => sources,
        }
    }

    fn is_body(&self) -> bool {
        self.allowance.memory_bytes().is_some()
    }

    fn how_to_name(&self) -> String {
        match self.is_body() {
            true => "give it the extension or the media type of its format, or add the option \
                     format"
                .into(),
            false => format!("add --format ({})", Format::NAMES.join(", ")),
        }
    }

    fn name(&self, place: &FileLocation) -> String {
        format!("{}{}", self.file, place.member)
    }

    fn failed(&self, place: &FileLocation, error: &io::Error) -> ReadError {
        if error.kind() == io::ErrorKind::QuotaExceeded {
            self.allowance.note_exceeded();
        }
        failure(&self.name(place), error.to_string())
    }
}

/// What has shown a format.
#[derive(Clone, Copy)]
enum Evidence {
    Name,
    Content,
}

impl Evidence {
    fn of(format: Format, named: Option<Format>) -> Evidence {
        if named == Some(format) { Evidence::Name } else { Evidence::Content }
    }
}

/// The extension before that of a compression, in lower case.
fn extension(name: &str) -> String {
    let (name, _) = Compression::of_name(name);
    Path::new(name).extension().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}
