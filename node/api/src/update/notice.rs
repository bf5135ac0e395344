//! Finds out whether an update under the union leaves facts in named graphs that its author has
//! probably meant to delete.
//!
//! The search must see all that was acknowledged before the update was sent. The version at which
//! an update is planned does not promise that: it may be a guess, or merely recent, and the search
//! is in no read set. So an update of one entry is searched after its commit, at the version before
//! it, which needs no further round trip to the leader. All other updates ask for the latest
//! version.

use super::Updates;
use crate::write::CommittedWrite;
use beam_engine::{Changes, ChangesSoFar, Rights, Update};
use beam_wire::message::request::UpdateOptions;
use beam_wire::{CallError, LogIndex, Term, Version};
use std::time::Duration;
use tokio::time::Instant;

/// The notice must not hold up an update, which may not need any view otherwise.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(1);

/// An update with its changes.
pub(crate) struct Searched<'a> {
    pub update: &'a Update,
    pub options: &'a UpdateOptions,
    pub changes: ChangesSoFar<'a>,
    pub rights: &'a Rights,
}

/// The version that a search reads.
#[derive(Clone, Copy)]
pub(crate) enum SearchAt {
    /// A version that has all earlier writes.
    Version(Version),
    /// The version that the log reports as its end.
    Latest,
}

/// What a plan knows of its notice.
pub(super) enum Notice {
    None,
    /// This named graph keeps facts which the update seems to delete.
    KeptIn(Term),
    /// These changes are searched once their version is known.
    AfterCommit(Box<(Changes, Rights)>),
}

impl Updates {
    /// Whether an update needs a search. `is_union` says whether the default graph is the union, if
    /// the request or the plan has shown that.
    pub(crate) async fn may_have_notice(
        &self,
        update: &Update,
        options: &UpdateOptions,
        is_union: Option<bool>,
        read: Version,
        deadline: Instant,
    ) -> bool {
        if !update.deletes_without_graph() {
            return false;
        }
        match is_union {
            Some(known) => known,
            // The search reads the settings at its own version.
            None if options.counted => true,
            None => {
                let until = self.end_of_search(deadline);
                let reading =
                    Box::pin(async { Ok(self.settings.lately(read, until).await?.is_union) });
                self.or_no_notice(until, reading).await
            }
        }
    }

    /// Searches a large update now, and keeps the changes of another one for later.
    pub(super) async fn plan_notice(
        &self,
        update: &Update,
        options: &UpdateOptions,
        changes: &Changes,
        rights: &Rights,
        deadline: Instant,
    ) -> Notice {
        if changes.large.is_none() {
            return Notice::AfterCommit(Box::new((changes.clone(), rights.clone())));
        }
        let searched =
            Searched { update, options, changes: ChangesSoFar::Finished(changes), rights };
        self.graph_that_keeps(searched, SearchAt::Latest, deadline)
            .await
            .map_or(Notice::None, Notice::KeptIn)
    }

    /// The graph that the notice of a finished update names.
    pub(super) async fn finish_notice(
        &self,
        notice: Notice,
        update: &Update,
        options: &UpdateOptions,
        written: &CommittedWrite,
        deadline: Instant,
    ) -> Option<Term> {
        let (changes, rights) = match notice {
            Notice::None => return None,
            Notice::KeptIn(graph) => return Some(graph),
            Notice::AfterCommit(planned) => *planned,
        };

        let mut before = written.version;
        if written.plans > 0 {
            before.index = LogIndex(before.index.0.checked_sub(1)?);
        }
        let searched = Searched {
            update,
            options,
            changes: ChangesSoFar::Finished(&changes),
            rights: &rights,
        };
        self.graph_that_keeps(searched, SearchAt::Version(before), deadline).await
    }

    /// A named graph that keeps a triple which the update deletes without a graph. None also if the
    /// search fails.
    pub(crate) async fn graph_that_keeps(
        &self,
        searched: Searched<'_>,
        at: SearchAt,
        deadline: Instant,
    ) -> Option<Term> {
        let Searched { update, options, changes, rights } = searched;
        let until = self.end_of_search(deadline);

        let search = Box::pin(async {
            let at = match at {
                SearchAt::Version(version) => version,
                SearchAt::Latest => self.versions.latest(until).await?,
            };
            let is_union = match options.union_default_graph {
                Some(chosen) => chosen,
                None => self.settings.at(at, until).await?.is_union,
            };
            if !is_union {
                return Ok(None);
            }
            Ok(update.graph_that_keeps(changes, &self.sources.at(at, until), rights).await?)
        });
        self.or_no_notice(until, search).await
    }

    fn end_of_search(&self, deadline: Instant) -> Instant {
        let now = self.env.now();
        now + SEARCH_TIMEOUT.min(deadline.saturating_duration_since(now) / 4)
    }

    /// The result of a step of the search. A failure does not fail the update, and gives the
    /// default instead.
    async fn or_no_notice<T: Default>(
        &self,
        until: Instant,
        step: impl Future<Output = Result<T, CallError>>,
    ) -> T {
        let failure = match self.env.timeout_at(until, step).await {
            Ok(Ok(result)) => return result,
            Ok(Err(error)) => error.message,
            Err(_) => "the search timed out".to_owned(),
        };
        tracing::debug!("an update gets no notice of facts in named graphs: {failure}");
        T::default()
    }
}
