//! Exports from the directories of stopped views: without a cluster, certificates or a topology.
//!
//! Facts come from the subject space and their terms from the term space, so the views together
//! must hold all of both. The terms of one partition's facts lie in all partitions: a part of the
//! views is not enough for a part of the facts.

use super::{FactWriter, is_exported};
use beam_fanout::lookup::text_bytes;
use beam_fanout::snapshot;
use beam_rdf::quads::QuadsError;
use beam_store::{OpenError, StorageError};
use beam_view::stopped::StoppedView;
use beam_wire::database::{Catalog, Database, DatabaseName};
use beam_wire::fact::GraphPattern;
use beam_wire::settings::RESERVED;
use beam_wire::space::overlay;
use beam_wire::{Epoch, Fact, LogIndex, Name, Range, Space, Term, TermId, Version};
use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;

/// A batch is written when it has this many facts, or its terms have this many bytes.
const FACTS_MAX: usize = 16 << 10;
const TERMS_BYTES_MAX: usize = 32 << 20;

/// An error lists at most this many databases.
const NAMES_MAX: usize = 20;

/// The spaces that an export reads.
const SPACES: [Space; 2] = [Space::Subject, Space::Term];

/// Why stopped views cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum StoppedError {
    /// A directory has no view.
    #[error(
        "{} holds no view: name the data directory of a view node, or the directory `view` in it",
        .0.display()
    )]
    NoView(PathBuf),
    /// A node has the view open.
    #[error(
        "the view in {} is running: stop its node first, or export from the cluster without --data",
        .0.display()
    )]
    Running(PathBuf),
    /// A view cannot be opened.
    #[error(transparent)]
    Open(OpenError),
    /// The views are not of one cluster.
    #[error(
        "{} belongs to cluster {found}, and the views before it to cluster {first}",
        .directory.display()
    )]
    OtherCluster {
        /// The view that differs.
        directory: PathBuf,
        /// The cluster of the view that differs.
        found: Name,
        /// The cluster of the first view.
        first: Name,
    },
    /// Some ranges are in none of the views.
    #[error("these views lack {}. Add --data for a view of each missing partition", listed(.0))]
    Missing(Vec<(Space, Range)>),
    /// The views hold all ranges, but not at one version.
    #[error("these views do not hold all ranges at {wanted}:{held}")]
    NoVersion {
        /// The version that was asked for.
        wanted: String,
        /// A line for each view, with the versions that it holds.
        held: String,
    },
    /// The version has no database of the name. The message lists those that it has.
    #[error("{0}")]
    NoDatabase(String),
    /// A view cannot be read.
    #[error("{}: {why}. Use another replica of its partition", .directory.display())]
    Read {
        /// The view.
        directory: PathBuf,
        /// The error.
        why: StorageError,
    },
    /// The output failed.
    #[error(transparent)]
    Write(#[from] QuadsError),
    /// The caller has ended the export.
    #[error("interrupted")]
    Interrupted,
}

/// Names ranges as partitions where they are.
fn listed(ranges: &[(Space, Range)]) -> String {
    let name = |(space, range): &(Space, Range)| {
        let mut partitions =
            (1..=64).flat_map(|count| (0..count).map(move |number| (number, count)));
        match partitions.find(|(number, count)| Range::partition(*number, *count) == *range) {
            Some((number, count)) => format!("{space} {}/{count} ({range})", number + 1),
            None => format!("{space} {range}"),
        }
    };
    ranges.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// Views that do not run, and together hold all facts and terms.
pub struct StoppedViews(Vec<StoppedView>);

/// Ranges of a space, ascending, each with the view to read it from.
type Sources<'a> = Vec<(Range, &'a StoppedView)>;

impl StoppedViews {
    /// Opens all views in data directories of nodes, or in directories of views.
    pub fn open(directories: &[PathBuf]) -> Result<StoppedViews, StoppedError> {
        let refused = |error| match error {
            OpenError::InUse { directory } => StoppedError::Running(directory),
            error => StoppedError::Open(error),
        };
        let mut views: Vec<StoppedView> = Vec::new();
        for given in directories {
            let found = StoppedView::directories_in(given).map_err(refused)?;
            if found.is_empty() {
                return Err(StoppedError::NoView(given.clone()));
            }
            for directory in found {
                let is_same = |view: &StoppedView| {
                    view.directory.canonicalize().ok() == directory.canonicalize().ok()
                };
                if views.iter().any(is_same) {
                    continue;
                }
                let Some(view) = StoppedView::open(&directory).map_err(refused)? else {
                    tracing::warn!(
                        "{} is skipped: it is empty, or holds an unfinished copy",
                        directory.display()
                    );
                    continue;
                };
                if let Some(first) =
                    views.first().map(StoppedView::cluster).filter(|first| *first != view.cluster())
                {
                    return Err(StoppedError::OtherCluster {
                        directory,
                        found: view.cluster().clone(),
                        first: first.clone(),
                    });
                }
                views.push(view);
            }
        }
        let views = StoppedViews(views);
        let missing_of = |space| views.sources(space, |_| true).err().unwrap_or_default();
        let missing: Vec<_> = SPACES.into_iter().flat_map(missing_of).collect();
        if missing.is_empty() { Ok(views) } else { Err(StoppedError::Missing(missing)) }
    }

    /// Finds the newest version at which the views hold all ranges; with an index, and perhaps an
    /// epoch, that version. All later reads are of the database that has a name at that version.
    pub fn select(
        &mut self,
        name: &DatabaseName,
        wanted: Option<(Option<Epoch>, LogIndex)>,
    ) -> Result<(Version, Database), StoppedError> {
        let candidate = |view: &StoppedView| match wanted {
            Some((epoch, index)) => Version { epoch: epoch.unwrap_or(view.newest.epoch), index },
            None => view.newest,
        };
        for at in BTreeSet::from_iter(self.0.iter().map(candidate)).into_iter().rev() {
            let has_reached =
                |view: &StoppedView| view.newest.epoch == at.epoch && at.index <= view.newest.index;
            if SPACES.iter().any(|space| self.sources(*space, has_reached).is_err()) {
                continue;
            }
            let catalog = self
                .0
                .iter()
                .find(|view| has_reached(view))
                .expect("they hold all ranges")
                .catalog();
            let database = catalog
                .find(name, at.index)
                .cloned()
                .ok_or_else(|| no_database(catalog, name, at))?;

            self.0.iter_mut().for_each(|view| view.select(database.id));
            if SPACES.iter().all(|space| self.sources_at(*space, at).is_ok()) {
                return Ok((at, database));
            }
        }
        Err(self.no_version(wanted.map_or(
            "any one version".to_owned(),
            |(epoch, index)| match epoch {
                Some(epoch) => format!("version {}", Version { epoch, index }),
                None => format!("entry {index}"),
            },
        )))
    }

    /// Begins to read all facts of the selected database, including its settings.
    pub fn into_facts(self, at: Version) -> Result<AllFacts, StoppedError> {
        let mut ranges = Vec::new();
        for (range, view) in self.whole_space(Space::Subject, at)? {
            let directory = view.directory.clone();
            let unreadable = move |why| StoppedError::Read { directory: directory.clone(), why };
            let facts = view.facts(range, at.index).map_err(failed(view))?;
            ranges.push(facts.map(move |fact| fact.map_err(&unreadable)));
        }
        Ok(AllFacts { facts: Box::new(ranges.into_iter().flatten()), views: self, at })
    }

    /// Writes the facts of some graphs, and returns their number. `goes_on` is called with the
    /// number so far, and may end the export.
    pub fn export(
        &self,
        at: Version,
        graphs: GraphPattern,
        output: &mut impl FactWriter,
        mut goes_on: impl FnMut(u64) -> bool,
    ) -> Result<u64, StoppedError> {
        let mut batch = self.batch(at)?;
        let mut written = 0;
        self.for_each_fact(at, |fact, is_pause| {
            if is_pause && !goes_on(written) {
                return Err(StoppedError::Interrupted);
            }
            if is_exported(graphs, &fact) {
                batch.add(fact)?;
                written += 1;
            }
            if batch.is_full() {
                batch.write(output)?;
            }
            Ok(())
        })?;
        batch.write(output)?;
        Ok(written)
    }

    /// The triples that state the settings of the database. It reads the ids of all facts.
    /// `goes_on` may end that.
    pub fn settings(
        &self,
        at: Version,
        goes_on: impl Fn() -> bool,
    ) -> Result<Vec<[Term; 3]>, StoppedError> {
        let mut batch = self.batch(at)?;
        self.for_each_fact(at, |fact, is_pause| {
            if is_pause && !goes_on() {
                return Err(StoppedError::Interrupted);
            }
            if [fact.subject, fact.graph] == [RESERVED.settings; 2] {
                batch.add(fact)
            } else {
                Ok(())
            }
        })?;
        let triple = |fact: &Fact| {
            [fact.subject, fact.predicate, fact.object].map(|id| batch.terms[&id].clone())
        };
        Ok(batch.facts.iter().map(triple).collect())
    }

    /// Whether a graph has a fact. It reads the ids of all facts. `goes_on` may end that.
    pub fn has_graph(
        &self,
        at: Version,
        graph: TermId,
        goes_on: impl Fn() -> bool,
    ) -> Result<bool, StoppedError> {
        let mut is_found = false;
        self.for_each_fact(at, |fact, is_pause| {
            is_found |= fact.graph == graph;
            if is_pause && !goes_on() { Err(StoppedError::Interrupted) } else { Ok(()) }
        })?;
        Ok(is_found)
    }

    fn batch(&self, at: Version) -> Result<Batch<'_>, StoppedError> {
        let dictionaries = self.whole_space(Space::Term, at)?;
        Ok(Batch { dictionaries, facts: Vec::new(), terms: HashMap::new(), bytes: 0 })
    }

    /// Calls `visit` with each fact, and with whether it is time to ask the caller again: once in
    /// [`FACTS_MAX`] facts.
    fn for_each_fact(
        &self,
        at: Version,
        mut visit: impl FnMut(Fact, bool) -> Result<(), StoppedError>,
    ) -> Result<(), StoppedError> {
        for (range, view) in self.whole_space(Space::Subject, at)? {
            for (read, fact) in view.facts(range, at.index).map_err(failed(view))?.enumerate() {
                visit(fact.map_err(failed(view))?, read % FACTS_MAX == 0)?;
            }
        }
        Ok(())
    }

    fn whole_space(&self, space: Space, at: Version) -> Result<Sources<'_>, StoppedError> {
        self.sources_at(space, at).map_err(|_| self.no_version(format!("version {at}")))
    }

    fn sources_at(&self, space: Space, at: Version) -> Result<Sources<'_>, Vec<(Space, Range)>> {
        self.sources(space, |view| {
            view.newest.epoch == at.epoch && (view.oldest..=view.newest.index).contains(&at.index)
        })
    }

    /// Divides a space among the usable views. The error has the ranges that none of them holds.
    fn sources(
        &self,
        space: Space,
        is_usable: impl Fn(&StoppedView) -> bool,
    ) -> Result<Sources<'_>, Vec<(Space, Range)>> {
        let mut held = Vec::new();
        for (number, view) in self.0.iter().enumerate().filter(|(_, view)| is_usable(view)) {
            held.extend(
                view.serves()
                    .iter()
                    .filter(|served| served.space == space)
                    .map(|served| (served.range, number)),
            );
        }
        let (mut sources, mut missing) = (Vec::new(), Vec::new());
        for (range, holders) in overlay(&held) {
            match holders.first() {
                Some(number) => sources.push((range, &self.0[*number])),
                None => missing.push((space, range)),
            }
        }
        if missing.is_empty() { Ok(sources) } else { Err(missing) }
    }

    fn no_version(&self, wanted: String) -> StoppedError {
        let line = |view: &StoppedView| {
            let oldest = Version { index: view.oldest, ..view.newest };
            format!("\n  {} holds versions {oldest} to {}", view.directory.display(), view.newest)
        };
        StoppedError::NoVersion {
            wanted,
            held: self.0.iter().map(line).collect::<Vec<_>>().concat(),
        }
    }
}

/// Says which databases a version has, and when one of this name existed.
fn no_database(catalog: &Catalog, name: &DatabaseName, at: Version) -> StoppedError {
    let existing =
        BTreeSet::from_iter(catalog.all().filter(|it| it.exists_at(at.index)).map(|it| &it.name));
    let mut names =
        Vec::from_iter(existing.iter().take(NAMES_MAX).map(|name| format!("`{name}`"))).join(", ");
    if existing.len() > NAMES_MAX {
        names += &format!(" and {} more", existing.len() - NAMES_MAX);
    }

    let namesakes = || catalog.all().filter(|database| database.name == *name);
    let dropped = namesakes()
        .filter_map(|database| database.dropped)
        .filter(|index| *index <= at.index)
        .max();
    let created = namesakes().map(|database| database.created).min();
    let hint = match (dropped, created) {
        (Some(dropped), _) => {
            let last = Version { index: LogIndex(dropped.0 - 1), ..at };
            format!(". `{name}` was dropped, and last existed at version {last}: use --at {last}")
        }
        (None, Some(index)) => {
            format!(". `{name}` was created at version {}", Version { index, ..at })
        }
        (None, None) => String::new(),
    };
    StoppedError::NoDatabase(format!("version {at} has no database `{name}`, only {names}{hint}"))
}

/// The facts of one database at a version, and the views that they are read from.
pub struct AllFacts {
    facts: Box<dyn Iterator<Item = Result<Fact, StoppedError>> + Send>,
    views: StoppedViews,
    at: Version,
}

impl AllFacts {
    /// The next facts with their terms; none after the last one.
    pub fn next_batch(&mut self) -> Result<Option<snapshot::Batch>, StoppedError> {
        let mut batch = self.views.batch(self.at)?;
        while !batch.is_full()
            && let Some(fact) = self.facts.next()
        {
            batch.add(fact?)?;
        }
        let Batch { facts, terms, .. } = batch;
        Ok((!facts.is_empty())
            .then(|| snapshot::Batch { facts, terms: terms.into_iter().collect() }))
    }
}

fn failed(view: &StoppedView) -> impl Fn(StorageError) -> StoppedError {
    |why| StoppedError::Read { directory: view.directory.clone(), why }
}

/// Facts that are not written yet, and their terms.
struct Batch<'a> {
    dictionaries: Sources<'a>,
    facts: Vec<Fact>,
    terms: HashMap<TermId, Term>,
    /// The size of the terms.
    bytes: usize,
}

impl Batch<'_> {
    fn add(&mut self, fact: Fact) -> Result<(), StoppedError> {
        for id in [fact.subject, fact.predicate, fact.object, fact.graph] {
            if id != TermId::DEFAULT_GRAPH && !self.terms.contains_key(&id) {
                let term = id.inline().map_or_else(|| self.look_up(&id), Ok)?;
                self.bytes += text_bytes(&term);
                self.terms.insert(id, term);
            }
        }
        self.facts.push(fact);
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.facts.len() >= FACTS_MAX || self.bytes >= TERMS_BYTES_MAX
    }

    fn look_up(&self, id: &TermId) -> Result<Term, StoppedError> {
        let point = id.point();
        let (_, view) =
            self.dictionaries[self.dictionaries.partition_point(|(range, _)| range.last < point)];
        view.term(id).map_err(failed(view))
    }

    fn write(&mut self, output: &mut impl FactWriter) -> Result<(), QuadsError> {
        self.bytes = 0;
        output.write_facts(std::mem::take(&mut self.facts), &std::mem::take(&mut self.terms))
    }
}
