//! A load in many transactions, each of which may have the facts of many files. Errors and
//! interruptions still go by file.

use crate::begun::{self, HAS_NODE};
use crate::findings::Findings;
use crate::job::{HOW_TO_SKIP, Job, Start, Summary, name_in_history};
use crate::journal::Journal;
use crate::numbers::Numbers;
use crate::pipeline::{Event, History, WrittenBatch, load_with};
use crate::plural::count;
use crate::undo::undo;
use crate::{Interrupted, Temporary, whole};
use anyhow::{Result, anyhow};
use beam_client::{Builder, Client, ClientError, FACTS_PER_TRANSACTION, SHAPES_GRAPH};
use beam_client::{LoadError, LoadOptions, LoadProgress, Statement};
use beam_client_core::LoadId;
use beam_client_core::NamedLoad;
use beam_rdf::batch::{BatchError, Batches, batches};
use beam_rdf::read::{FileNumber, Numbering, Progress, Quad, Quads, file_name};
use beam_wire::own::own_statement;
use beam_wire::{Code, Position, Term};
use futures::stream;
use indicatif::HumanCount;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How long a load that has failed waits to keep its prefixes, and again to delete its receipts.
const END_AFTER_FAILURE: Duration = Duration::from_secs(2);

/// A load through the api nodes.
pub struct Load<'a> {
    job: Job,
    numbers: Arc<Numbers>,
    client: &'a Client,
    named: Arc<NamedLoad>,
    summary: Summary,
    findings: Findings,
    journal: Journal,
    /// The shapes in the files so far. They are committed last, because a part of the data would
    /// not conform.
    shapes: Builder,
    /// The first and the last file that had shapes. The journal does not pass the first, so that a
    /// load that goes on after an interruption reads them again.
    files_of_shapes: Option<(usize, usize)>,
}

/// A file that is being read, or whose facts are not all committed yet.
struct OpenFile {
    progress: Progress,
    number: FileNumber,
    /// The number of the file's facts so far that are committed, or are shapes.
    facts: u64,
    /// The file is not empty, even if an interrupted load or another file has loaded all of its
    /// facts.
    has_facts: bool,
}

/// The files of a load from the first one on that is not loaded yet.
struct RemainingFiles {
    /// The number of that file. Batches count from there.
    first: usize,
    /// The number of the first of the open files.
    done: usize,
    open: VecDeque<OpenFile>,
    opened: Receiver<OpenFile>,
    shapes: Receiver<(usize, Quad)>,
    /// The size of the files that are done.
    done_bytes: u64,
}

impl OpenFile {
    fn of(quads: &Quads) -> OpenFile {
        OpenFile { progress: quads.progress(), number: quads.number(), facts: 0, has_facts: false }
    }
}

impl RemainingFiles {
    /// By its number in the batches.
    fn file(&mut self, number: usize) -> &mut OpenFile {
        self.open.extend(self.opened.try_iter());
        &mut self.open[self.first + number - self.done]
    }
}

impl<'a> Load<'a> {
    /// Prepares a load. Nothing is sent yet.
    pub fn new(client: &'a Client, job: Job) -> Load<'a> {
        Load {
            numbers: Arc::new(Numbers::new(&job, client.env())),
            client,
            named: Arc::new(NamedLoad::new()),
            summary: Summary::default(),
            findings: Findings::new(job.files.len(), job.observer.clone()),
            journal: Journal::new(&job, client.env().now()),
            shapes: Builder::new(),
            files_of_shapes: None,
            job,
        }
    }

    /// Loads the files, unless `interrupt` ends first. The future may be dropped.
    pub async fn run(&mut self, interrupt: impl Future<Output = ()>) -> Result<Summary> {
        let done = tokio::select! { biased;
            () = interrupt => None,
            done = self.load_all() => Some(done),
        };
        self.job.observer.end_step();
        let done = done.unwrap_or_else(|| Err(self.interrupted()));
        self.job.reading.name_lists(&*self.job.observer)?;
        if let Err(error) = done {
            self.end_after_failure().await;
            return Err(error);
        }

        if let Err(error) = self.client.end_load(&self.named).await {
            let warning =
                "warning: the facts are loaded, but the receipts of the load were not deleted";
            self.job.observer.note(&format!("{warning}: {error}"));
        }
        Ok(Summary { load: self.named.id(), ..std::mem::take(&mut self.summary) })
    }

    /// The name under which the part that was committed before an error can be reverted.
    pub fn revertible_after(&self, error: &anyhow::Error) -> Option<LoadId> {
        match error.downcast_ref().and_then(ClientError::code) {
            // The history of a dropped database cannot be reverted, nor can lost transactions.
            Some(Code::NoDatabase | Code::WrongEpoch) => None,
            _ => self.journal.load(),
        }
    }

    /// Forgets the first files, which are loaded, because the next job will leave them out. Returns
    /// their number.
    pub fn hand_over_files(&mut self) -> usize {
        self.journal.hand_over_files()
    }

    async fn load_all(&mut self) -> Result<()> {
        let is_whole = whole::is_needed(&self.job, self.client);
        let (is_whole, contexts) = futures::join!(is_whole, self.client.contexts_for_load());
        self.job.reading.options.contexts.stored = Arc::new(contexts);
        if let Some(own) = &self.job.settings.record {
            let has_node = async |label| has_node(self.client, label).await;
            begun::check(&self.job, (!is_whole).then_some(own), has_node).await?;
        }
        if is_whole {
            self.summary = whole::run(&self.job, &self.numbers, self.client, &self.named).await?;
            return Ok(());
        }

        let env = self.client.env().clone();
        if self.job.settings.start == Start::Resume {
            self.journal.resume(self.client, &self.job.files).await?;
            self.undo_if_relabelled().await?;
        }
        self.journal.load().into_iter().for_each(|id| self.named.resume(id));
        self.named.set_proof(self.journal.proof());
        let began = env.now();
        if self.journal.files() < self.job.files.len() {
            self.write_rest().await?;
        }
        self.findings.note_rest();
        self.summary.ignored_keys = std::mem::take(&mut self.findings.ignored_keys);
        self.findings.keep_prefixes(self.client).await;
        if !self.shapes.is_empty() {
            self.write_shapes().await?;
            self.summary.graphs.insert(Term::Iri(SHAPES_GRAPH.into()));
        }

        let took = (env.now() - began).as_secs_f64();
        self.confirm().await?;
        self.journal.end();
        if self.job.settings.waits_until_applied {
            self.until_applied().await?;
            self.confirm().await?;
            self.summary.is_applied = true;
        }

        let (all, applied) = (self.summary.facts(), (env.now() - began).as_secs_f64());
        let rate = HumanCount((all as f64 / took.max(0.001)) as u64);
        let facts = count(all, "fact") + &self.findings.of_unlisted_files();
        let line = format!(
            "loaded {facts} in {took:.1} s ({rate} facts/s); visible to queries after \
             {applied:.1} s"
        );
        self.job.observer.note(&line);
        Ok(())
    }

    /// The blank nodes of a file are named by its whole content. So if the file of an interrupted
    /// load was corrected, the next load of it would not find the nodes that are loaded so far.
    async fn undo_if_relabelled(&mut self) -> Result<()> {
        let (Some(old), Some(load)) = (self.journal.file_number(), self.journal.load()) else {
            return Ok(());
        };
        let Some(path) = self.job.files.get(self.journal.files()).cloned() else { return Ok(()) };
        if self.job.reading.has_new_nodes || !self.journal.has_whole_load() {
            return Ok(());
        }
        let (name, options) = (file_name(&path), self.job.reading.options.clone());
        let new = match self.numbers.of(&path) {
            Numbering::Given(number) => number,
            Numbering::OfContent(_) => {
                self.client.env().blocking(move || options.number_of(&path)).await?
            }
        };
        if new == old {
            return Ok(());
        }

        let why = format!("{name} has blank nodes, and has changed since the interruption");
        self.job.observer.note(&format!("{why}: undoing {load}, and loading everything"));
        let undone = undo(self.client, load).await;
        undone.map_err(|error| {
            self.journal.refusal(&format!("{why}, and {load} cannot be undone: {error}"))
        })?;
        self.journal.restart();
        Ok(())
    }

    /// Nothing remembers the load of a pipe, so the next one could not undo its blank nodes.
    async fn undo_if_forgotten(&mut self) {
        let is_labelled = self.journal.file_number().is_some() && !self.job.reading.has_new_nodes;
        let is_forgotten = !self.journal.can_go_on() && self.journal.has_whole_load();
        let (true, Some(load)) = (is_labelled && is_forgotten, self.journal.load()) else { return };
        let observer = &self.job.observer;
        observer.note(&format!("undoing {load}, because a corrected input has other blank nodes"));
        match undo(self.client, load).await {
            Ok(()) => self.journal.restart(),
            Err(error) => observer.note(&format!("{load} cannot be undone: {error}")),
        }
    }

    /// Fails if the log has lost some of the facts.
    async fn confirm(&mut self) -> Result<()> {
        let Some(proof) = self.named.proof() else { return Ok(()) };
        let confirmed = self.client.confirm(proof, self.job.settings.patience).await;
        confirmed.map_err(|error| {
            self.explain(LoadError::Write { loaded: LoadProgress::default(), error: error.into() })
        })
    }

    async fn write_shapes(&mut self) -> Result<()> {
        let shapes = stream::iter([Ok::<_, Infallible>(std::mem::take(&mut self.shapes))]);
        let last = self.files_of_shapes.map(|(_, last)| file_name(&self.job.files[last]));
        let name = name_in_history(&last.unwrap_or_default());
        let options = LoadOptions::default().patience(self.job.settings.patience);
        match self.client.load_file(&self.named, &name, shapes, options, |_| {}).await {
            Ok(loaded) => {
                self.summary.version = loaded.version;
                Ok(())
            }
            Err(LoadError::Write { loaded, error }) if error.code() == Some(Code::WrongEpoch) => {
                Err(self.explain(LoadError::Write { loaded, error }))
            }
            Err(LoadError::Write { error, .. }) => {
                Err(anyhow!(*error)
                    .context("the data is loaded, but not the shapes that came with it"))
            }
        }
    }

    /// Loads the files that an interrupted load has left, or else all.
    async fn write_rest(&mut self) -> Result<()> {
        let (batches, mut rest) = self.open_rest().await?;
        let names = Vec::from_iter(
            self.job.files[rest.first..].iter().map(|path| name_in_history(&file_name(path))),
        );
        let (client, named, observer) =
            (self.client, self.named.clone(), self.job.observer.clone());
        let history = History { load: &named, names: &names };
        let (began, patience) = (client.env().now(), self.job.settings.patience);
        let options =
            LoadOptions::default().in_flight(self.job.settings.in_flight).patience(patience);

        let (mut waits, mut noted) = (false, Ok(()));
        let report = |event: Event<'_>| match event {
            Event::Committed { loaded, complete } => {
                if std::mem::take(&mut waits) {
                    observer.note("the cluster commits again");
                }
                let rate =
                    loaded.facts as f64 / (client.env().now() - began).as_secs_f64().max(0.001);
                observer.set_state(format!(
                    "{}, {}/s",
                    count(loaded.facts, "fact"),
                    HumanCount(rate as u64)
                ));
                if noted.is_ok() {
                    noted = self.note_commit(&mut rest, loaded, complete);
                }
            }
            Event::Waiting(error) if !waits => {
                waits = true;
                let limit = patience.as_secs_f64();
                observer.note(&format!(
                    "the cluster can't commit now: {error}. Waiting, at most {limit} s"
                ));
            }
            Event::Waiting(_) => {}
        };
        let loaded = load_with(client, Some(history), batches, options, report).await;
        observer.end_step();
        noted?;

        match loaded {
            Ok(_) => self.end_files(&mut rest, self.job.files.len()),
            Err(LoadError::Source { loaded, error }) => {
                let failed = rest.first + error.file;
                self.end_files(&mut rest, failed)?;
                self.undo_if_forgotten().await;
                Err(self.explain(LoadError::Source { loaded, error }))
            }
            Err(LoadError::Write { loaded, error }) if error.is_refusal() => {
                self.journal.save();
                let (name, kept) =
                    (file_name(&self.job.files[rest.done]), count(loaded.facts, "fact"));
                let others =
                    if rest.done + 1 < self.job.files.len() { ", or a file after it" } else { "" };
                Err(anyhow!(*error).context(format!(
                    "{name}{others}: a batch was refused; the load has committed {kept}"
                )))
            }
            Err(error) => Err(self.explain(error)),
        }
    }

    fn note_commit(
        &mut self,
        rest: &mut RemainingFiles,
        loaded: LoadProgress,
        complete: &[WrittenBatch],
    ) -> Result<()> {
        self.summary.version = loaded.version.or(self.summary.version);
        self.journal.set_load(&self.named);
        for (file, facts) in complete.iter().flat_map(|batch| &batch.files) {
            let open = rest.file(*file);
            (open.facts, open.has_facts) = (open.facts + facts, true);
        }
        if let Some(WrittenBatch { end, .. }) = complete.last() {
            let file = rest.first + end.file;
            self.end_files(rest, file)?;
            if self.files_of_shapes.is_none_or(|(first, _)| file <= first) {
                self.journal.reach(
                    &self.job.files[file],
                    end,
                    loaded.version,
                    rest.file(end.file).number.get(),
                    self.client.env().now(),
                );
            }
        }
        self.job
            .observer
            .set_bytes(rest.done_bytes + rest.open.front().map_or(0, |open| open.progress.bytes()));
        Ok(())
    }

    /// Notes that all facts of the files before this one are committed.
    fn end_files(&mut self, rest: &mut RemainingFiles, end: usize) -> Result<()> {
        for (number, Quad { fact, graph }) in Vec::from_iter(rest.shapes.try_iter()) {
            self.shapes.insert(fact, graph)?;
            rest.file(number).facts += 1;
            let file = rest.first + number;
            self.files_of_shapes =
                Some((self.files_of_shapes.map_or(file, |(first, _)| first), file));
        }

        rest.open.extend(rest.opened.try_iter());
        for (file, OpenFile { progress, facts, has_facts, .. }) in
            (rest.done..end).zip(rest.open.drain(..end - rest.done))
        {
            let name = file_name(&self.job.files[file]);
            self.findings.add(&name, &progress, facts, has_facts);
            rest.done_bytes += progress.bytes();
            self.summary.files.push((name, facts));
        }
        rest.done = end;
        self.journal.complete(
            &self.job.files[..self.files_of_shapes.map_or(end, |(first, _)| first.min(end))],
        );
        Ok(())
    }

    /// Opens the first file that is not loaded yet, and lets the others follow it.
    async fn open_rest(&mut self) -> Result<(Batches, RemainingFiles)> {
        let first = self.journal.files();
        let size = |path| {
            std::fs::metadata(self.job.reading.options.file_of(path))
                .ok()
                .filter(|own| own.is_file())
                .map(|own| own.len())
        };
        let title = match &self.job.files[first..] {
            [only] => file_name(only),
            all => count(all.len() as u64, "file"),
        };
        self.job
            .observer
            .begin_step(&title, self.job.files[first..].iter().map(|path| size(path)).sum());

        let (to_shapes, shapes) = channel();
        let (batches, open) = self.open_first(to_shapes).await?;
        let (to_rest, opened) = channel();
        let (options, numbers) = (self.job.reading.options.clone(), self.numbers.clone());
        let paths = self.job.files[first + 1..].to_vec();
        let others = paths.into_iter().map(move |path| {
            let quads = options.open(&path, numbers.of(&path))?;
            // Without a receiver, the load was given up.
            _ = to_rest.send(OpenFile::of(&quads));
            Ok(quads)
        });
        let open = OpenFile { has_facts: self.journal.place().is_some(), ..open };
        let rest = RemainingFiles {
            first,
            done: first,
            open: [open].into(),
            opened,
            shapes,
            done_bytes: 0,
        };
        Ok((batches.followed_by(others), rest))
    }

    /// Opens a file at the place where an interrupted load has stopped.
    async fn open_first(
        &mut self,
        to_shapes: Sender<(usize, Quad)>,
    ) -> Result<(Batches, OpenFile)> {
        if let Some((facts, hash)) = self.journal.place() {
            // The shapes count only if the file is still the same.
            let (to_passed, passed) = channel();
            let (batches, open) = self.open_next(self.journal.file_number())?;
            let mut batches = batches.divert_shapes(to_passed);
            self.job.observer.set_state(format!("skipping the first {}", count(facts, "fact")));
            let (is_same, batches) =
                self.client.env().blocking(move || (batches.skip_to(facts, &hash), batches)).await;
            if is_same.map_err(|error| {
                self.explain(LoadError::Source { loaded: LoadProgress::default(), error })
            })? {
                for shape in passed.try_iter() {
                    to_shapes.send(shape)?;
                }
                return Ok((batches.divert_shapes(to_shapes), open));
            }
            let name = file_name(&self.job.files[self.journal.files()]);
            let why =
                format!("{name} has changed before the place at which its load was interrupted");
            return Err(self.journal.refusal(&why));
        }
        self.open_next(None).map(|(batches, open)| (batches.divert_shapes(to_shapes), open))
    }

    /// Opens the first file that is not loaded yet. `number` is that of its blank nodes in an
    /// interrupted load.
    fn open_next(&self, number: Option<u64>) -> Result<(Batches, OpenFile)> {
        let (path, options) = (&self.job.files[self.journal.files()], &self.job.reading.options);
        let quads =
            options.open(path, number.map_or_else(|| self.numbers.of(path), Numbering::Given))?;
        let open = OpenFile::of(&quads);
        let batches = batches(quads, self.job.settings.batch.unwrap_or(FACTS_PER_TRANSACTION));
        Ok(match self.job.reading.skipped.clone() {
            Some(list) => (batches.skip_invalid(move |error| list.add(error)), open),
            None => (batches, open),
        })
    }

    async fn end_after_failure(&mut self) {
        self.findings.note_rest();
        self.findings.keep_prefixes(&self.client.within(END_AFTER_FAILURE)).await;
        if let Err(error) = self.client.within(END_AFTER_FAILURE).end_load(&self.named).await {
            tracing::debug!(
                "the receipts of the load stay until it goes on, or a gateway deletes them: \
                 {error}"
            );
        }
    }

    fn interrupted(&mut self) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        Interrupted(format!("interrupted after {so_far}{go_on}")).into()
    }

    /// Waits until the views near the api node have applied all that is in the log now. Before, a
    /// query of the latest version would wait as long.
    async fn until_applied(&self) -> Result<()> {
        self.job.observer.begin_step("applying", None);
        let mut target = self.client.query_all("ASK {}", Position::Latest).await?.version;
        loop {
            let status = self.client.status().await?;
            let covered = status.recent.map_or(0, |recent| recent.index.0);
            if covered >= target.index.0 {
                self.job.observer.end_step();
                return Ok(());
            }
            self.job
                .observer
                .set_state(format!("{} left", count(target.index.0 - covered, "entry")));
            self.client.env().sleep(Duration::from_millis(200)).await;
            // A log that has gone back may never reach the target again.
            let latest = self.client.version_of(Position::Latest).await?.version;
            target.index = target.index.min(latest.index);
        }
    }

    /// Says what to do after an error, and how far the load is.
    fn explain(&mut self, error: LoadError<BatchError>) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        match error {
            LoadError::Source { error, .. }
                if error.cause.skipped.is_some() && self.job.reading.skipped.is_none() =>
            {
                anyhow!("{error}. {HOW_TO_SKIP}{go_on}")
            }
            LoadError::Source { error, .. } => anyhow!("{error}{go_on}"),
            LoadError::Write { error, .. } if error.code() == Some(Code::WrongEpoch) => {
                anyhow!(*error).context(
                    "a restore or a recovery has lost facts of this load, or disks were put back: \
                     run the same command again, which loads all of them",
                )
            }
            LoadError::Write { error, .. } if is_temporary(&error) => {
                Temporary(format!("stopped after {so_far}: {error}{go_on}")).into()
            }
            LoadError::Write { error, .. } => {
                anyhow!(*error).context(format!("stopped after {so_far}"))
            }
        }
    }
}

async fn has_node(client: &Client, label: String) -> Result<bool> {
    let ask = Statement::new(own_statement(HAS_NODE)).bind("node", Term::Blank(label));
    Ok(client.query_statement(&ask, Position::Latest).await?.boolean() == Some(true))
}

fn is_temporary(error: &ClientError) -> bool {
    (error.is_retryable() || error.may_be_known_later()) && !error.is_repeated_panic()
}
