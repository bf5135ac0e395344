//! A load in many transactions, each of which may have the facts of many files. Errors and interruptions still go by file.

use super::found::Found;
use super::journal::{Journal, OLD_FACTS_STAY};
use super::numbers::Numbers;
use super::reading::Reading;
use super::summary::{Summary, name_in_history, say_how_to_undo};
use super::{Args, HOW_TO_SKIP, INTERRUPTED, end_load, name_others, progress_bar, report_shapes, whole};
use crate::cli::logging::note;
use crate::cli::plural::count;
use crate::cli::{Exit, shapes};
use crate::load::files::Files;
use crate::load::{Event, History, Written, load_with};
use anyhow::{Context, Result, anyhow};
use beam_client::{
    Builder, Client, ClientError, FACTS_PER_TRANSACTION, LoadError, LoadOptions, LoadProgress, NamedLoad, Receipt,
};
use beam_rdf::batch::{BatchError, Batches, batches};
use beam_rdf::read::{FileNumber, Progress, Quad, Quads, file_name};
use beam_wire::{Code, Position, Term, Version};
use indicatif::{HumanCount, ProgressBar};
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// How long a load that has failed waits to keep its prefixes, and again to delete its receipts.
const END_AFTER_FAILURE: Duration = Duration::from_secs(2);

/// The exit code if the cluster is unavailable, or has timed out.
const UNAVAILABLE: u8 = 4;

pub struct Load<'a> {
    args: &'a Args,
    reading: Reading,
    files: &'a [PathBuf],
    numbers: Arc<Numbers>,
    client: &'a Client,
    named: &'a NamedLoad,
    summary: Summary,
    found: Found,
    journal: Journal,
    /// The shapes in the files so far. They are committed last, because a part of the data would not conform.
    shapes: Builder,
    /// The first and the last file that had shapes. The journal does not pass the first, so that a load that goes on after an
    /// interruption reads them again.
    files_of_shapes: Option<(usize, usize)>,
}

/// A file that is being read, or whose facts are not all committed yet.
struct Open {
    progress: Progress,
    number: FileNumber,
    /// Its facts so far that are committed, or are shapes.
    facts: u64,
    /// It is not empty, even if an interrupted load or another file has loaded all of its facts.
    has_facts: bool,
}

/// The files of a load from the first one on that is not loaded yet.
struct Rest {
    /// The number of that file. Batches count from there.
    first: usize,
    /// The number of the first of the open files.
    done: usize,
    open: VecDeque<Open>,
    opened: Receiver<Open>,
    shapes: Receiver<(usize, Quad)>,
    /// The size of the files that are done.
    done_bytes: u64,
    bar: ProgressBar,
}

impl Open {
    fn of(quads: &Quads) -> Open {
        Open { progress: quads.progress(), number: quads.number(), facts: 0, has_facts: false }
    }
}

impl Rest {
    /// By its number in the batches.
    fn file(&mut self, number: usize) -> &mut Open {
        self.open.extend(self.opened.try_iter());
        &mut self.open[self.first + number - self.done]
    }
}

impl<'a> Load<'a> {
    pub fn new(
        args: &'a Args,
        reading: Reading,
        files: &'a Files,
        client: &'a Client,
        named: &'a NamedLoad,
    ) -> Load<'a> {
        name_others(&files.others);
        let journal = Journal::new(&args.connection, &args.files, &files.found, &reading.options, client.env().now());
        Load {
            numbers: Arc::new(Numbers::new(&files.found, &reading.options, client.env())),
            args,
            reading,
            files: &files.found,
            client,
            named,
            summary: Summary::default(),
            found: Found::new(files.found.len()),
            journal,
            shapes: Builder::new(),
            files_of_shapes: None,
        }
    }

    pub async fn all(&mut self) -> Result<()> {
        let is_whole = whole::is_needed(self.args, &self.reading.options, self.client);
        let (is_whole, contexts) = futures::join!(is_whole, self.client.contexts_for_load());
        self.reading.options.contexts.stored = Arc::new(contexts);
        if is_whole {
            self.summary = whole::run(self.args, self.client, self.named, &self.reading, self.files).await?;
            return Ok(());
        }

        let env = self.client.env().clone();
        if !self.args.restart {
            self.journal.resume(self.client, self.files).await?;
        }
        self.journal.load().into_iter().for_each(|id| self.named.resume(id));
        self.journal.version().into_iter().for_each(|version| self.named.reach(version));
        let began = env.now();
        if self.journal.files() < self.files.len() {
            self.write_rest().await?;
        }
        self.found.end(self.client).await;
        if !self.shapes.is_empty() {
            let version =
                self.write_shapes().await.context("the data is loaded, but not the shapes that came with it")?;
            self.confirm().await?;
            self.named.reach(version);
            report_shapes(shapes::after_load(self.client, &[Term::Iri(beam_client::SHAPES_GRAPH.into())].into()).await);
        }

        let took = (env.now() - began).as_secs_f64();
        self.confirm().await?;
        self.journal.end();
        if !self.args.no_wait {
            until_applied(self.client).await?;
            self.confirm().await?;
            report_shapes(shapes::warn_of_stray_links(self.client).await);
        }
        let (all, applied) = (self.summary.facts(), (env.now() - began).as_secs_f64());
        let rate = HumanCount((all as f64 / took.max(0.001)) as u64);
        let facts = count(all, "fact") + &self.found.of_unlisted_files();
        eprintln!("loaded {facts} in {took:.1} s ({rate} facts/s); visible to queries after {applied:.1} s");
        Ok(())
    }

    /// Fails if a restore or a recovery has lost some of the facts.
    async fn confirm(&mut self) -> Result<()> {
        let confirmed = self.client.confirm_load(self.named, self.args.connection.cluster.limit()).await;
        confirmed
            .map_err(|error| self.explain(LoadError::Write { loaded: LoadProgress::default(), error: error.into() }))
    }

    async fn write_shapes(&mut self) -> Result<Version, ClientError> {
        let mut shapes = std::mem::take(&mut self.shapes);
        let name = self.files_of_shapes.map(|(_, last)| name_in_history(&file_name(&self.files[last])));
        if let Some(receipt) =
            self.client.load_receipt(self.named, &name.unwrap_or_default(), shapes.len() as u64).await?
        {
            shapes.insert(receipt, Some(Receipt::graph()))?;
        }
        Ok(*self.summary.version.insert(self.client.write(shapes).await?))
    }

    /// Loads the files that an interrupted load has left, or else all.
    async fn write_rest(&mut self) -> Result<()> {
        let (batches, mut rest) = self.open_rest().await?;
        let names = Vec::from_iter(self.files[rest.first..].iter().map(|path| name_in_history(&file_name(path))));
        let (client, history) = (self.client, History { load: self.named, names: &names });
        let (began, patience) = (client.env().now(), self.args.connection.cluster.limit());
        let options = LoadOptions::default().in_flight(self.args.in_flight).patience(patience);

        let (mut waits, mut noted) = (false, Ok(()));
        let report = |event: Event<'_>| match event {
            Event::Committed { loaded, complete } => {
                if std::mem::take(&mut waits) {
                    rest.bar.suspend(|| eprintln!("the cluster commits again"));
                }
                let rate = loaded.facts as f64 / (client.env().now() - began).as_secs_f64().max(0.001);
                rest.bar.set_message(format!("{}, {}/s", count(loaded.facts, "fact"), HumanCount(rate as u64)));
                if noted.is_ok() {
                    noted = self.note_commit(&mut rest, loaded, complete);
                }
            }
            Event::Waiting(error) if !waits => {
                waits = true;
                let limit = patience.as_secs_f64();
                rest.bar.suspend(|| {
                    note(format_args!("the cluster can't commit now: {error}. Waiting, at most {limit} s"))
                });
            }
            Event::Waiting(_) => {}
        };
        let loaded = load_with(client, Some(history), batches, options, report).await;
        rest.bar.finish_and_clear();
        noted?;

        match loaded {
            Ok(_) => self.end_files(&mut rest, self.files.len()),
            Err(LoadError::Source { loaded, error }) => {
                let failed = rest.first + error.file;
                self.end_files(&mut rest, failed)?;
                Err(self.explain(LoadError::Source { loaded, error }))
            }
            Err(LoadError::Write { loaded, error }) if error.is_refusal() => {
                self.journal.save();
                let (name, kept) = (file_name(&self.files[rest.done]), count(loaded.facts, "fact"));
                let others = if rest.done + 1 < self.files.len() { ", or a file after it" } else { "" };
                Err(anyhow!(*error)
                    .context(format!("{name}{others}: a batch was refused; the load has committed {kept}")))
            }
            Err(error) => Err(self.explain(error)),
        }
    }

    fn note_commit(&mut self, rest: &mut Rest, loaded: LoadProgress, complete: &[Written]) -> Result<()> {
        self.summary.version = loaded.version.or(self.summary.version);
        self.journal.set_load(self.named.id());
        for (file, facts) in complete.iter().flat_map(|batch| &batch.files) {
            let open = rest.file(*file);
            (open.facts, open.has_facts) = (open.facts + facts, true);
        }
        if let Some(Written { end, .. }) = complete.last() {
            let file = rest.first + end.file;
            self.end_files(rest, file)?;
            if self.files_of_shapes.is_none_or(|(first, _)| file <= first) {
                self.journal.reach(end, loaded.version, rest.file(end.file).number.get(), self.client.env().now());
            }
        }
        rest.bar.set_position(rest.done_bytes + rest.open.front().map_or(0, |open| open.progress.bytes()));
        Ok(())
    }

    /// Notes that all facts of the files before this one are committed.
    fn end_files(&mut self, rest: &mut Rest, end: usize) -> Result<()> {
        for (number, Quad { fact, graph }) in Vec::from_iter(rest.shapes.try_iter()) {
            self.shapes.insert(fact, graph)?;
            rest.file(number).facts += 1;
            let file = rest.first + number;
            self.files_of_shapes = Some((self.files_of_shapes.map_or(file, |(first, _)| first), file));
        }

        rest.open.extend(rest.opened.try_iter());
        for (file, Open { progress, facts, has_facts, .. }) in (rest.done..end).zip(rest.open.drain(..end - rest.done))
        {
            let name = file_name(&self.files[file]);
            self.found.add(&name, &progress, facts, has_facts);
            rest.done_bytes += progress.bytes();
            self.summary.files.push((name, facts));
        }
        rest.done = end;
        self.found.print(&rest.bar);
        self.journal.complete(&self.files[..self.files_of_shapes.map_or(end, |(first, _)| first.min(end))]);
        Ok(())
    }

    /// Opens the first file that is not loaded yet, and lets the others follow it.
    async fn open_rest(&mut self) -> Result<(Batches, Rest)> {
        let first = self.journal.files();
        let size = |path| {
            std::fs::metadata(self.reading.options.file_of(path)).ok().filter(|own| own.is_file()).map(|own| own.len())
        };
        let title = match &self.files[first..] {
            [only] => file_name(only),
            all => count(all.len() as u64, "file"),
        };
        let bar = progress_bar(self.files[first..].iter().map(|path| size(path)).sum(), &title);

        let (to_shapes, shapes) = channel();
        let (batches, open) = self.open_first(&bar, to_shapes).await?;
        let (to_rest, opened) = channel();
        let (options, numbers) = (self.reading.options.clone(), self.numbers.clone());
        let paths = self.files[first + 1..].to_vec();
        let others = paths.into_iter().map(move |path| {
            let quads = options.open(&path, numbers.of(&path))?;
            // Without a receiver, the load was given up.
            _ = to_rest.send(Open::of(&quads));
            Ok(quads)
        });
        let open = Open { has_facts: self.journal.place().is_some(), ..open };
        let rest = Rest { first, done: first, open: [open].into(), opened, shapes, done_bytes: 0, bar };
        Ok((batches.followed_by(others), rest))
    }

    /// Opens a file at the place where an interrupted load has stopped.
    async fn open_first(&mut self, bar: &ProgressBar, to_shapes: Sender<(usize, Quad)>) -> Result<(Batches, Open)> {
        if let Some((facts, hash)) = self.journal.place() {
            // The shapes count only if the file is still the same.
            let (to_passed, passed) = channel();
            let (batches, open) = self.open_next(self.journal.file_number())?;
            let mut batches = batches.divert_shapes(to_passed);
            bar.set_message(format!("skipping the first {}", count(facts, "fact")));
            let (is_same, batches) = self.client.env().blocking(move || (batches.skip_to(facts, &hash), batches)).await;
            if is_same.map_err(|error| self.explain(LoadError::Source { loaded: LoadProgress::default(), error }))? {
                for shape in passed.try_iter() {
                    to_shapes.send(shape)?;
                }
                return Ok((batches.divert_shapes(to_shapes), open));
            }
            let name = file_name(&self.files[self.journal.files()]);
            bar.suspend(|| {
                note(format_args!(
                    "{name}: has changed since the interruption, and is loaded from its beginning. {OLD_FACTS_STAY}"
                ))
            });
            self.journal.restart_file();
        }
        self.open_next(None).map(|(batches, open)| (batches.divert_shapes(to_shapes), open))
    }

    /// Opens the first file that is not loaded yet. `number` is that of its blank nodes in an interrupted load.
    fn open_next(&self, number: Option<u64>) -> Result<(Batches, Open)> {
        let (path, options) = (&self.files[self.journal.files()], &self.reading.options);
        let quads = options.open(path, number.or(self.numbers.of(path)))?;
        let open = Open::of(&quads);
        let batches = batches(quads, self.args.batch.unwrap_or(FACTS_PER_TRANSACTION));
        Ok(match self.reading.skipped.clone() {
            Some(list) => (batches.skip_invalid(move |error| list.add(error)), open),
            None => (batches, open),
        })
    }

    /// Reports what was committed, also after a failure.
    pub async fn finish(&mut self, done: Result<()>) -> Result<()> {
        self.reading.name_lists()?;
        if done.is_ok() {
            end_load(self.client, self.named).await;
            return self.summary.print(self.args.report, self.named.id(), &self.reading);
        }
        self.found.end(&self.client.within(END_AFTER_FAILURE)).await;
        if let Err(error) = self.client.within(END_AFTER_FAILURE).end_load(self.named).await {
            tracing::debug!("the receipts of the load stay until it goes on, or a gateway deletes them: {error}");
        }
        // The history of a dropped database cannot be reverted, nor can lost transactions.
        let code = done.as_ref().err().and_then(|error| error.downcast_ref::<beam_client::ClientError>()?.code());
        if !matches!(code, Some(Code::NoDatabase | Code::WrongEpoch)) {
            say_how_to_undo(self.journal.load());
        }
        done
    }

    /// See [`Journal::hand_over_files`].
    pub fn hand_over_files(&mut self) -> usize {
        self.journal.hand_over_files()
    }

    pub fn interrupted(&mut self) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        Exit { code: INTERRUPTED, why: format!("interrupted after {so_far}{go_on}") }.into()
    }

    /// Says what to do after an error, and how far the load is.
    fn explain(&mut self, error: LoadError<BatchError>) -> anyhow::Error {
        self.journal.save();
        let (so_far, go_on) = (self.journal.so_far(), self.journal.how_to_go_on());
        match error {
            LoadError::Source { error, .. } if error.cause.skipped.is_some() && self.reading.skipped.is_none() => {
                anyhow!("{error}. {HOW_TO_SKIP}{go_on}")
            }
            LoadError::Source { error, .. } => anyhow!("{error}{go_on}"),
            LoadError::Write { error, .. } if error.code() == Some(Code::WrongEpoch) => anyhow!(*error)
                .context("a restore or a recovery has lost facts of this load: run the same command again, which loads all of them"),
            LoadError::Write { error, .. } if is_temporary(&error) => {
                Exit { code: UNAVAILABLE, why: format!("stopped after {so_far}: {error}{go_on}") }.into()
            }
            LoadError::Write { error, .. } => anyhow!(*error).context(format!("stopped after {so_far}")),
        }
    }
}

fn is_temporary(error: &ClientError) -> bool {
    (error.is_retryable() || error.may_be_known_later()) && !error.is_repeated_panic()
}

/// Waits until the views near the api node have applied all that is in the log now. Before, a query of the latest version would wait
/// as long.
async fn until_applied(client: &Client) -> Result<()> {
    let (env, bar) = (client.env(), progress_bar(None, "applying"));
    let target = client.query_all("ASK {}", Position::Latest).await?.version;
    loop {
        let status = client.status().await?;
        let covered = status.recent.map_or(0, |recent| recent.index.0);
        if covered >= target.index.0 {
            bar.finish_and_clear();
            return Ok(());
        }
        bar.set_message(format!("{} left", count(target.index.0 - covered, "entry")));
        env.sleep(Duration::from_millis(200)).await;
    }
}
