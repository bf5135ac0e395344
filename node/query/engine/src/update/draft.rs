//! The changes of a transaction that is planned in several steps.
//!
//! A draft is an update that is not finished. Each step continues its plan with the limits of its
//! own request, so the steps have the same effect as the operations of one update. Between two
//! steps, the changes stay reserved in the memory of the node's queries.
//!
//! Queries read the [`Unwritten`] changes while later steps go on. A step copies the changes only
//! if a query still holds them.

use super::{ChangedGraphs, Changes, Large, Plan, StreamedMap, WholeViews, within_deadline};
use crate::Result;
use crate::algebra::parse::Update;
use crate::data::overlay::{Overlay, Planned};
use crate::data::restricted::Restricted;
use crate::data::source::Source;
use crate::limits::Limits;
use crate::limits::memory::Held;
use crate::limits::reads::Reads;
use crate::limits::rights::Rights;
use beam_wire::env::Env;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::graphs::only;
use beam_wire::message::open::Edit;
use beam_wire::message::scope::GRAPHS_MAX;
use beam_wire::settings::RESERVED;
use futures::future::BoxFuture;
use std::sync::Arc;

/// The named graphs of a caller's rights, the default graph, the settings and the shapes.
const WRITTEN_APART_MAX: usize = GRAPHS_MAX + 3;

/// The steps of a transaction so far. A step that fails consumes the draft. A clone shares the
/// changes until its next step.
#[derive(Clone, Default)]
pub struct Draft {
    unwritten: Arc<Unwritten>,
    streamed: Vec<StreamedMap>,
    reads: Reads,
    /// The reads of the updates that only insert. They are apart, because a weaker level of
    /// isolation counts them as those of queries.
    reads_of_inserts: Reads,
    written: ChangedGraphs,
}

/// The changes of a draft at one moment, with their memory.
#[derive(Default)]
pub struct Unwritten {
    planned: Planned,
    bytes: usize,
    held: Option<Held>,
}

/// What continues a draft.
pub enum DraftInput<'a> {
    /// The operations of a SPARQL update, with views that may run each WHERE.
    Update(&'a Update, Option<&'a dyn WholeViews>),
    /// Changes of single facts and of patterns, in their order.
    Edits(Vec<Edit>),
    /// Makes [`Draft::unwritten`] ready for queries.
    PrepareToRead,
}

impl Draft {
    /// Plans one more step. All steps that read must get a source of the same version.
    pub fn step<'a>(
        mut self,
        step: DraftInput<'a>,
        source: &'a dyn Source,
        limits: Limits,
        env: &'a Env,
    ) -> BoxFuture<'a, Result<Draft>> {
        Box::pin(async move {
            let readable = &Restricted { source, rights: &limits.rights };
            let mut all_written = std::mem::take(&mut self.written);
            let only_inserts =
                matches!(step, DraftInput::Update(update, _) if update.only_inserts());
            let mut other_reads = std::mem::take(&mut self.reads_of_inserts);
            if only_inserts {
                std::mem::swap(&mut self.reads, &mut other_reads);
            }
            let mut plan = Plan { unrestricted: source, ..self.resume(readable, &limits, env)? };
            let planning = async {
                match step {
                    DraftInput::Update(update, views) => {
                        plan.views = views;
                        plan.memory.include(update.footprint.bytes);
                        limits.settings.record(&mut plan.reads);
                        plan.update(update).await
                    }
                    DraftInput::Edits(edits) => plan.edit(edits).await,
                    DraftInput::PrepareToRead => {
                        let graph = GraphPattern::Any;
                        plan.prepare_to_read(Pattern {
                            subject: None,
                            predicate: None,
                            object: None,
                            graph,
                        })
                        .await
                    }
                }
            };
            within_deadline(&limits, env, planning).await?;

            let Plan { planned, meter, streamed, reads, written, .. } = plan;
            all_written.extend(written);
            // Only a caller without limits on its graphs can write so many.
            if all_written.len() > WRITTEN_APART_MAX {
                all_written.retain(|graphs| RESERVED.system().map(only).contains(graphs));
                all_written.insert(GraphPattern::Any);
            }
            meter.release()?;
            let unwritten = Arc::new(Unwritten {
                planned,
                bytes: meter.reserved(),
                held: Some(meter.into_held()),
            });
            let (reads, reads_of_inserts) =
                if only_inserts { (other_reads, reads) } else { (reads, other_reads) };
            Ok(Draft { unwritten, streamed, reads, reads_of_inserts, written: all_written })
        })
    }

    /// The changes of all steps, as [`plan_update`](super::plan_update) returns them.
    pub fn finish<'a>(
        mut self,
        source: &'a dyn Source,
        limits: Limits,
        env: &'a Env,
    ) -> BoxFuture<'a, Result<Changes>> {
        Box::pin(async move {
            self.reads = self.reads(&limits.rights, env);
            within_deadline(&limits, env, self.resume(source, &limits, env)?.finish()).await
        })
    }

    /// Takes the changes of all steps for parts of the log, with their memory. What the steps have
    /// read and where they have written stays.
    pub fn take_large(&mut self) -> (Large, Option<Held>) {
        let Unwritten { mut planned, held, .. } = take_or_copy(std::mem::take(&mut self.unwritten));
        planned.index = None;
        (Large { planned, maps: std::mem::take(&mut self.streamed) }, held)
    }

    /// What the steps have read, and what was added to that.
    pub fn reads(&self, rights: &Rights, env: &Env) -> Reads {
        let mut reads = self.reads.clone();
        reads.continue_with(rights, env.sizes());
        reads.merge(&self.reads_of_inserts);
        reads
    }

    /// Lets the commit succeed even if the WHERE of an update that only inserts has other rows by
    /// then.
    pub fn forget_reads_of_inserts(&mut self) {
        self.reads_of_inserts = Reads::default();
    }

    /// Adds what queries have read.
    pub fn add_reads(&mut self, reads: &Reads) {
        self.reads.merge(reads);
    }

    /// Whether a caller with these rights could have made the same steps.
    pub fn is_within(&self, rights: &Rights) -> bool {
        self.written.iter().all(|graphs| rights.may_write(*graphs))
            && [&self.reads, &self.reads_of_inserts].iter().all(|reads| reads.is_within(rights))
    }

    /// Whether a step has written into one of those two graphs.
    pub fn writes_settings_or_shapes(&self) -> bool {
        RESERVED.system().iter().any(|graph| self.written.contains(&only(*graph)))
    }

    /// The memory of its changes.
    pub fn bytes(&self) -> usize {
        self.unwritten.bytes
    }

    /// Whether the steps change nothing, whatever the database has.
    pub fn is_empty(&self) -> bool {
        self.unwritten.is_empty() && self.streamed.is_empty()
    }

    /// Whether the changes take so much of the limits that they should leave for the log.
    pub fn is_full(&self, limits: &Limits) -> bool {
        let Unwritten { planned, bytes, .. } = &*self.unwritten;
        *bytes > limits.memory_bytes_max / 3
            || planned.deletes.len() + planned.inserts.len() > limits.facts_max / 2
    }

    /// The changes for a query. None unless [`DraftInput::PrepareToRead`] would change nothing.
    pub fn unwritten(&self) -> Option<Arc<Unwritten>> {
        let planned = self.planned();
        let is_indexed = planned.index.is_some() || planned.inserts.is_empty();
        (is_indexed && self.streamed.is_empty()).then(|| self.unwritten.clone())
    }

    fn planned(&self) -> &Planned {
        &self.unwritten.planned
    }

    fn resume<'p>(
        self,
        source: &'p dyn Source,
        limits: &'p Limits,
        env: &'p Env,
    ) -> Result<Plan<'p>> {
        let Unwritten { planned, bytes, held } = take_or_copy(self.unwritten);
        drop(held);
        let mut plan = Plan {
            planned,
            streamed: self.streamed,
            reads: self.reads,
            ..Plan::new(source, limits, env)
        };
        plan.reads.continue_with(&limits.rights, env.sizes());
        plan.meter.take(bytes)?;
        Ok(plan)
    }
}

impl Unwritten {
    /// Whether a query may read the stored version by itself.
    pub fn is_empty(&self) -> bool {
        self.planned.is_empty()
    }

    /// The facts that are deleted and inserted, with their terms.
    pub fn planned(&self) -> &Planned {
        &self.planned
    }

    /// The facts of a stored version after these changes.
    pub fn over<'a>(&'a self, stored: &'a dyn Source) -> impl Source + 'a {
        Overlay::new(stored, &self.planned)
    }
}

/// A query that still reads the changes keeps their memory reserved, so a copy has none.
fn take_or_copy(unwritten: Arc<Unwritten>) -> Unwritten {
    let copy = |shared: Arc<Unwritten>| Unwritten {
        planned: shared.planned.clone(),
        bytes: shared.bytes,
        held: None,
    };
    Arc::try_unwrap(unwritten).unwrap_or_else(copy)
}
