//! Keeps a schema in the memory of the node until its ontology changes.
//!
//! The write history of any view shows for all partitions whether that can have happened. One query
//! reads the new schema while the others wait, and callers with different rights share it if they
//! see the same axioms.

use super::read;
use super::same_as::Terms;
use crate::context::{Context, Cx, Options};
use crate::data::Data;
use crate::data::overlay::Planned;
use crate::limits::reads::Clears;
use crate::limits::rights::readable;
use crate::limits::{Limits, lock};
use crate::schema::Schema;
use crate::schema::ontology::{Ontology, OntologyGraphs};
use crate::schema::schemas::{Caller, Entry, Shared};
use crate::{QueryError, Result};
use beam_wire::Version;
use beam_wire::graphs::Graphs;
use beam_wire::message::view::{LastWrite, ViewLastWrite};
use beam_wire::settings::RESERVED;
use std::sync::Arc;
use std::time::Duration;

/// The memory of one schema, unless a query may take more. It holds a million axioms.
const SCHEMA_BYTES_MAX: usize = 1536 << 20;
/// An api node may outlive its database, and the next one has the same versions again. So it asks
/// again after this time.
const AGE_MAX: Duration = Duration::from_secs(10);

/// The schema of a query, with the links of some terms that it takes for classes or properties. It
/// becomes a part of the read set.
pub async fn schema_of(cx: Cx<'_>, linked: &Terms) -> Result<Arc<Schema>> {
    let ontology = match cx.data.without_changes() {
        Some((stored, planned)) if linked.is_empty() => with_changes(cx, &stored, planned).await,
        Some(_) => read_uncached(&of_node(cx, cx.data), linked).await,
        None => of_version(cx, cx.data, linked).await,
    };
    let ontology = ontology.map_err(with_remedy)?;
    if let Some(reads) = &cx.state.reads {
        lock(reads).extend(&ontology.reads);
    }
    Ok(ontology.schema.clone())
}

async fn with_changes(cx: Cx<'_>, stored: &dyn Data, planned: &Planned) -> Result<Arc<Ontology>> {
    if let Some(known) = planned.schema.0.get().cloned() {
        return Ok(known);
    }
    let mut ontology = of_version(cx, stored, &Terms::new()).await?;
    let is_changed = planned.clears.iter().any(|graphs| ontology.has_facts_in(*graphs))
        || planned.deletes.iter().chain(&planned.inserts).any(|fact| ontology.depends_on(fact));
    if is_changed {
        ontology = read_uncached(&of_node(cx, cx.data), &Terms::new()).await?;
    }
    Ok(planned.schema.0.get_or_init(|| ontology).clone())
}

async fn of_version(cx: Cx<'_>, data: &dyn Data, linked: &Terms) -> Result<Arc<Ontology>> {
    let in_view = cx.options.schemas.as_ref().zip(cx.options.version);
    let Some((schemas, at)) = in_view.or_else(|| Some(data.fragments()?.schemas())) else {
        return read_uncached(&of_node(cx, data), linked).await;
    };
    let limits = &cx.options.limits;
    let readable = readable(
        vec![RESERVED.default, RESERVED.union, RESERVED.settings, RESERVED.shapes],
        &limits.rights,
    );
    let caller = Caller {
        database: schemas.database,
        level: limits.settings.inference.unwrap_or_default(),
        readable,
        linked: linked.clone(),
    };
    let search = Search { shared: &schemas.shared, query: cx, data, caller, at };
    if let Some(ontology) = search.cached().await? {
        return Ok(ontology);
    }

    let _turn = schemas.shared.turn_to_read.lock().await;
    match search.cached().await? {
        Some(ontology) => Ok(ontology),
        None => Box::pin(search.read()).await,
    }
}

async fn read_uncached(cx: Cx<'_>, linked: &Terms) -> Result<Arc<Ontology>> {
    let of = OntologyGraphs::read(cx).await?;
    Ok(Arc::new(Ontology::new(Arc::new(Box::pin(read::schema(cx, &of.graphs, linked)).await?), of)))
}

/// A context whose ids and memory are not those of the query.
fn of_node<'a>(query: Cx<'_>, data: &'a dyn Data) -> Box<Context<'a>> {
    let limits = &query.options.limits;
    let limits = Limits {
        memory_bytes_max: limits.memory_bytes_max.max(SCHEMA_BYTES_MAX),
        ..limits.clone()
    };
    Box::new(Context::new(
        data,
        Options::new(&query.options.env, limits),
        query.setup.dataset.clone(),
    ))
}

fn with_remedy(error: QueryError) -> QueryError {
    let QueryError::TooLarge { what, .. } = error else { return error };
    QueryError::TooLarge {
        what,
        advice: "name fewer graphs with `beam config set ontology-graphs`, or raise [query] \
                 memory_mib",
    }
}

/// The search for the ontology of one caller at one version.
struct Search<'a> {
    shared: &'a Shared,
    query: Cx<'a>,
    data: &'a dyn Data,
    caller: Caller,
    at: Version,
}

impl Search<'_> {
    async fn cached(&self) -> Result<Option<Arc<Ontology>>> {
        for entry in self.nearest(|entry| entry.caller == self.caller).into_iter().flatten() {
            let now = self.query.options.env.now();
            if entry.at == self.at && now - entry.checked < AGE_MAX {
                return Ok(Some(entry.ontology));
            }
            if self.holds(&entry).await? {
                return Ok(Some(self.shared.add(Entry {
                    at: self.at.max(entry.at),
                    checked: now,
                    ..entry
                })));
            }
        }
        Ok(None)
    }

    /// Returns the wanted entries that are closest to the query's version: one at or before it, and
    /// one after it.
    fn nearest(&self, is_wanted: impl Fn(&Entry) -> bool) -> [Option<Entry>; 2] {
        let entries = lock(&self.shared.entries);
        let is_comparable = |entry: &Entry| {
            entry.caller.database == self.caller.database && entry.at.epoch == self.at.epoch
        };
        let wanted = || entries.iter().filter(|entry| is_comparable(entry) && is_wanted(entry));
        let before =
            wanted().rev().filter(|entry| entry.at <= self.at).max_by_key(|entry| entry.at);
        let after = wanted().filter(|entry| entry.at > self.at).min_by_key(|entry| entry.at);
        [before.cloned(), after.cloned()]
    }

    /// Whether the version has the ontology of an entry. At an api node, that usually costs one
    /// small call.
    async fn holds(&self, entry: &Entry) -> Result<bool> {
        let ontology = &entry.ontology;
        if self.is_unwritten(entry, &ontology.paths, Clears::Count).await? {
            return Ok(true);
        }
        // Nothing shows which axioms a clear has taken before the entry's version.
        let clears = if entry.at < self.at { Clears::AreIgnored } else { Clears::Count };
        if !self.is_unwritten(entry, &ontology.paths, clears).await? {
            for paths in ontology.exact_paths() {
                if !self.is_unwritten(entry, &paths, clears).await? {
                    return Ok(false);
                }
            }
        }
        Box::pin(ontology.has_survived_clears(&of_node(self.query, self.data))).await
    }

    /// Whether both versions lie in a stretch of the log without a write of some access paths.
    async fn is_unwritten(&self, entry: &Entry, paths: &[u64], clears: Clears) -> Result<bool> {
        let Some(LastWrite { log, index, judged }) = self.last_write(paths, clears).await? else {
            return Ok(self.data.is_same_at(entry.at.index, paths, clears));
        };
        let are_within =
            [entry.at, self.at].iter().all(|own| (index..=judged).contains(&own.index));
        Ok(entry.log == log && (are_within || entry.at == self.at))
    }

    /// Asks the views when some access paths were last written. Returns none in a view.
    async fn last_write(&self, paths: &[u64], clears: Clears) -> Result<Option<LastWrite>> {
        let Some(views) = self.data.fragments() else { return Ok(None) };
        Ok(Some(
            views.last_write(ViewLastWrite { at: self.at, paths: paths.to_vec() }, clears).await?,
        ))
    }

    async fn read(&self) -> Result<Arc<Ontology>> {
        let cx = &of_node(self.query, self.data);
        let log = self.last_write(&[], Clears::Count).await?.and_then(|last| last.log);
        let of = OntologyGraphs::read(cx).await?;
        let schema = match self.schema_of_others(&of.graphs, cx).await? {
            Some(shared) => shared,
            None => Arc::new(read::schema(cx, &of.graphs, &self.caller.linked).await?),
        };

        let ontology = Arc::new(Ontology::new(schema, of));
        let checked = cx.options.env.now();
        Ok(self.shared.add(Entry {
            caller: self.caller.clone(),
            log,
            at: self.at,
            checked,
            ontology,
        }))
    }

    /// The schema of another caller who sees the same axioms.
    async fn schema_of_others(&self, graphs: &Graphs, cx: Cx<'_>) -> Result<Option<Arc<Schema>>> {
        let may_fit = |Entry { caller, ontology, .. }: &Entry| {
            let has_axioms = !ontology.schema.provenance.witnesses.is_empty();
            *caller != self.caller
                && caller.level == self.caller.level
                && caller.linked == self.caller.linked
                && has_axioms
                && ontology.lies_within(graphs)
        };
        for entry in self.nearest(may_fit).into_iter().flatten() {
            if self.holds(&entry).await? && entry.ontology.has_all_axioms_of(graphs, cx).await? {
                return Ok(Some(entry.ontology.schema.clone()));
            }
        }
        Ok(None)
    }
}
