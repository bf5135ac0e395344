//! Finds the contexts that a document refers to. Beam opens no connection for them.
//!
//! The first that exists counts: a file that the caller names for the URL, a file beside the
//! document, a context that the database stores, and the built-in one of schema.org.

use super::context::Context;
use super::json::Json;
use super::schema_org;
use super::work::{Fault, Work, invalid};
use crate::convert::beginning;
use crate::read::budget::Budget;
use crate::read::{Allowance, Options, Progress, encoding, too_large};
use beam_wire::env::Size;
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use url::Url;

/// The contexts that a load keeps for its next documents take at most this share of the memory of
/// one document.
const CACHE_ONE_IN: usize = 4;

/// The texts of the contexts that a database stores, by their URLs. The error says why they are
/// unknown, and matters only to a document that refers to a context.
pub type StoredContexts = Result<BTreeMap<String, String>, String>;

/// The files that come with a document: in its directory, its archive or its form.
pub trait Neighbours: Send + Sync {
    /// Opens the file with a path that begins with `/`. None if there is no such file.
    fn open(&self, path: &Path) -> Option<io::Result<Box<dyn Read + Send>>>;
}

/// Where the contexts of the documents of one load come from. Clones share what was read.
#[derive(Clone)]
pub struct Contexts {
    /// The files that stand for contexts on the web, by URL. With a form, they are among its files.
    pub copies: BTreeMap<String, PathBuf>,
    /// A document may refer to the files below these directories, and to those below its own. The
    /// paths are canonical.
    pub directories: Vec<PathBuf>,
    /// The files of the form that the documents are from.
    pub form: Option<Arc<dyn Neighbours>>,
    /// The contexts of the database.
    pub stored: Arc<StoredContexts>,
    cache: Arc<Mutex<Cache>>,
}

impl Default for Contexts {
    fn default() -> Contexts {
        let (copies, directories, cache) = Default::default();
        Contexts { copies, directories, form: None, stored: Arc::new(Ok(BTreeMap::new())), cache }
    }
}

/// Only what the caller has chosen shows, so that a command has the same text whenever it runs.
impl fmt::Debug for Contexts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.copies.fmt(f)
    }
}

#[derive(Default)]
struct Cache {
    /// By the name of the archive, if the document is in one, and by what the reference resolves
    /// to.
    remotes: HashMap<(String, Site), Arc<Remote>>,
    bytes: usize,
}

/// Where a context is written, which its own references are relative to.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Site {
    /// The name of the site in messages; empty for the document itself.
    pub name: String,
    url: Option<Arc<str>>,
    /// The path of the site among the neighbours, as a `file:` URL.
    location: Option<Url>,
}

impl Site {
    pub fn is_document(&self) -> bool {
        self.name.is_empty()
    }

    /// Whether the database should keep a prefix that is declared here. Schema.org declares over
    /// 70, for its own use.
    pub fn offers_prefix(&self, name: &str) -> bool {
        name == "schema"
            || self.is_document()
            || !self.url.as_deref().is_some_and(schema_org::is_at)
    }

    /// This site under the name of another one.
    pub fn renamed(&self, other: &Site) -> Site {
        Site { name: other.name.clone(), ..self.clone() }
    }

    fn join(&self, reference: &str) -> Site {
        let url = self
            .url
            .as_ref()
            .map_or_else(|| reference.to_owned(), |base| beam_iri::resolve(base, reference));
        let location = self.location.as_ref().and_then(|own| own.join(reference).ok());
        let location = location.filter(|url| url.scheme() == "file" && url.host().is_none());
        let name = if location.is_some() { reference } else { &url };
        Site {
            name: beginning(name).to_owned(),
            url: beam_iri::is_absolute(&url).then(|| url.into()),
            location,
        }
    }
}

/// The context in another file.
pub(super) struct Remote {
    pub site: Arc<Site>,
    pub context: Json,
    pub text_bytes: usize,
    /// What the context makes of an empty one, if that is the same for any base.
    pub applied_first: OnceLock<Context>,
}

/// The sources for one document.
pub(in crate::read) struct Sources {
    pub base: Option<Arc<str>>,
    contexts: Contexts,
    site: Arc<Site>,
    /// With the name of their archive, or an empty one.
    neighbours: Option<(String, Arc<dyn Neighbours>)>,
    is_body: bool,
    cache_bytes_max: usize,
}

impl Sources {
    /// For a document that is no file and no member of an archive. `name` is its path in the form,
    /// if there is one.
    pub fn new(options: &Options, base: Option<&str>, name: &str, budget: &Budget) -> Sources {
        let sources = Sources {
            base: base.map(Into::into),
            contexts: options.contexts.clone(),
            site: Arc::new(Site { name: String::new(), url: base.map(Into::into), location: None }),
            neighbours: None,
            is_body: budget.allowance().memory_bytes().is_some(),
            cache_bytes_max: budget.memory_max(0) / CACHE_ONE_IN,
        };
        match options.contexts.form.clone() {
            Some(form) => sources.among(String::new(), form, &Path::new("/").join(name)),
            None => sources,
        }
    }

    /// The same for the file with this canonical path.
    pub fn of_file(self, path: &Path) -> Sources {
        let own = path.parent().map(Path::to_owned);
        let directories =
            Directories(self.contexts.directories.iter().cloned().chain(own).collect());
        self.among(String::new(), Arc::new(directories), path)
    }

    /// The same for a document with this path in an archive.
    pub fn among(self, archive: String, neighbours: Arc<dyn Neighbours>, path: &Path) -> Sources {
        let site = Site { location: Url::from_file_path(path).ok(), ..Site::clone(&self.site) };
        Sources { site: Arc::new(site), neighbours: Some((archive, neighbours)), ..self }
    }

    pub(super) fn has_neighbours(&self) -> bool {
        self.neighbours.is_some()
    }

    pub(super) fn site(&self) -> Arc<Site> {
        self.site.clone()
    }

    /// Keeps what a context has made of an empty one. That takes so many bytes.
    pub(super) fn remember(&self, remote: &Remote, result: &Context, bytes: usize) {
        remote.applied_first.get_or_init(|| result.clone());
        self.cache().bytes += bytes;
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.contexts.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens the text of a context. The error is a message.
    fn open(&self, site: &Site) -> Result<Box<dyn Read + Send>, String> {
        let url = site.url.as_deref().unwrap_or_default();
        if let Some(path) = by_url(&self.contexts.copies, url) {
            let opened = match &self.contexts.form {
                Some(form) => form
                    .open(&Path::new("/").join(path))
                    .unwrap_or(Err(io::ErrorKind::NotFound.into())),
                None if self.is_body => Err(io::Error::other("only a form has such files")),
                None => read_neighbour(path),
            };
            return opened.map_err(|error| format!("{}: {error}", path.display()));
        }
        let path = site.location.as_ref().and_then(|location| location.to_file_path().ok());
        if let Some(opened) =
            path.zip(self.neighbours.as_ref()).and_then(|(path, (_, files))| files.open(&path))
        {
            return opened.map_err(|error| error.to_string());
        }

        let stored = self.contexts.stored.as_ref().as_ref();
        let stored =
            stored.map_err(|why| format!("the contexts of the database are unknown: {why}"))?;
        let text = by_url(stored, url)
            .cloned()
            .or_else(|| schema_org::is_at(url).then(schema_org::context));
        Ok(Box::new(io::Cursor::new(text.ok_or_else(|| self.advice(site))?)))
    }

    fn advice(&self, site: &Site) -> String {
        let Site { name, location, .. } = site;
        let store = format!("have an admin store it with `beam config set context.{name} FILE`");
        match (location, self.is_body) {
            (Some(_), _) => "there is no such file in the directory, archive or form of the \
                             document: load a directory that has both"
                .into(),
            (None, _) if !beam_iri::is_absolute(name) => {
                "send the document with its context, in an archive or a form".into()
            }
            (None, true) => format!(
                "contexts are not fetched: send a copy in a form with the option \
                 context={name}=FILE, or {store}"
            ),
            (None, false) => {
                format!(
                    "contexts are not fetched: save a copy and add `--context {name}=FILE`, or \
                     {store}"
                )
            }
        }
    }
}

/// Documents spell a URL with `http` or `https`, and with or without a last slash.
fn by_url<'m, T>(known: &'m BTreeMap<String, T>, url: &str) -> Option<&'m T> {
    let similar =
        || known.iter().find(|(own, _)| essence(own) == essence(url)).map(|(_, value)| value);
    known.get(url).or_else(similar)
}

pub(super) fn essence(url: &str) -> &str {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    rest.unwrap_or(url).trim_end_matches('/')
}

/// The context that a reference names. Its errors have no offset in the document yet.
pub(super) fn find(work: &mut Work, reference: &str, from: &Site) -> Result<Arc<Remote>, Fault> {
    work.budget.spend(reference.len() + from.url.as_ref().map_or(0, |url| url.len()))?;
    let site = from.join(reference);
    let archive = work.sources.neighbours.as_ref().filter(|_| site.location.is_some());
    let key = (archive.map(|(name, _)| name.clone()).unwrap_or_default(), site);
    if let Some(known) = work.sources.cache().remotes.get(&key) {
        return Ok(known.clone());
    }

    let (name, before) = (&key.1.name, work.memory());
    let opened = work
        .sources
        .open(&key.1)
        .or_else(|why| invalid(0, format!("the context {name} cannot be read: {why}")))?;
    let (context, text_bytes) = parse(work, opened).map_err(|fault| match fault {
        Fault::Invalid(_, why) | Fault::Fatal(_, why) => {
            Fault::Fatal(None, format!("the context {name} is invalid: {why}"))
        }
        excess => excess,
    })?;
    let remote = Arc::new(Remote {
        site: Arc::new(key.1.clone()),
        context,
        text_bytes,
        applied_first: OnceLock::new(),
    });

    let mut cache = work.sources.cache();
    if cache.bytes > work.sources.cache_bytes_max {
        *cache = Cache::default();
    }
    cache.bytes += work.memory() - before;
    cache.remotes.insert(key, remote.clone());
    Ok(remote)
}

/// The value of `@context` in a file, and the size of that file.
fn parse(work: &mut Work, file: Box<dyn Read + Send>) -> Result<(Json, usize), Fault> {
    let bytes_max = work.budget.sizes.get(Size::FilePartBytes).min(work.memory_max());
    let mut text = Vec::new();
    let decoded = encoding::decoded(BufReader::new(file), None, false);
    let read = decoded.and_then(|file| file.take(bytes_max as u64 + 1).read_to_end(&mut text));
    if read.or_else(|error| invalid(0, error.to_string()))? > bytes_max {
        return invalid(0, too_large("context", &work.budget.sizes));
    }

    work.budget.spend(text.len())?;
    let tree = Json::parse(&text, 0..text.len(), work)?;
    let context = tree.get("@context").map_or_else(|| invalid(0, "it has no key @context"), Ok)?;
    Ok((context.clone(), text.len()))
}

/// Reads a file that is to be stored as a context, and returns its text in UTF-8.
///
/// # Errors
/// A message, if the file is no JSON with the key `@context`. The contexts that it refers to need
/// not exist.
pub fn check_context(bytes: Vec<u8>) -> Result<String, String> {
    let mut text = String::new();
    let decoded = encoding::decoded(io::Cursor::new(bytes), None, false);
    decoded
        .and_then(|mut file| file.read_to_string(&mut text))
        .map_err(|error| error.to_string())?;

    let (options, file) = (Options::default(), Box::new(io::Cursor::new(text.clone())));
    let budget = Budget::new(Allowance::of_file(), &options);
    let mut work =
        Work::new(Sources::new(&options, None, "", &budget), budget, Progress::default());
    match parse(&mut work, file) {
        Ok(_) => Ok(text),
        Err(Fault::Invalid(_, why) | Fault::Fatal(_, why)) => {
            Err(format!("this is no JSON-LD context: {why}"))
        }
        Err(Fault::Excess(excess)) => Err(work.budget.refuse(excess, "context")),
    }
}

/// The files below some directories.
struct Directories(Vec<PathBuf>);

impl Neighbours for Directories {
    fn open(&self, path: &Path) -> Option<io::Result<Box<dyn Read + Send>>> {
        let is_below = self.0.iter().any(|directory| path.starts_with(directory));
        let climbs = path.components().any(|part| part == std::path::Component::ParentDir);
        (is_below && !climbs && path.is_file()).then(|| read_neighbour(path))
    }
}

fn read_neighbour(path: &Path) -> io::Result<Box<dyn Read + Send>> {
    Ok(Box::new(File::open(path)?))
}
