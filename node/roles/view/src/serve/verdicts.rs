//! Verdicts of entries: whether their transactions were committed, and when they last wrote an
//! access path.

use super::service::ViewService;
use crate::refusal::Refusal;
use crate::verdicts::outcomes::Outcome;
use beam_engine::Clears;
use beam_wire::command::READS_MAX;
use beam_wire::message::request::LastWriteRequest;
use beam_wire::message::view::{
    LastWrite, VERDICTS_MAX, VerdictsChunk, ViewLastWrite, ViewVerdict, ViewVerdicts,
};
use beam_wire::quic::Handle;
use beam_wire::{CallError, LogIndex};
use tokio::time::Instant;

impl ViewService {
    pub(super) async fn verdict(self, mut call: Handle<ViewVerdict>) -> Result<(), CallError> {
        let at = call.request.at;
        self.wait_until_judged(at, call.deadline).await?;
        let outcome = self.shared.outcomes().get(at.index);
        match outcome {
            Some(Outcome::Judged(verdict)) => call.reply(&verdict).await,
            Some(Outcome::Skip) => Err(Refusal::NotJudged(at.index).into()),
            None => Err(Refusal::VerdictNotKept(at.index).into()),
        }
    }

    pub(super) async fn last_write(
        self,
        mut call: Handle<LastWriteRequest>,
    ) -> Result<(), CallError> {
        let clears =
            if call.request.options.ignores_clears { Clears::AreIgnored } else { Clears::Count };
        let last = self.find_last_write(&call.request.read, clears, call.deadline).await?;
        call.reply(&last).await
    }

    async fn find_last_write(
        &self,
        ViewLastWrite { at, paths }: &ViewLastWrite,
        clears: Clears,
        deadline: Option<Instant>,
    ) -> Result<LastWrite, CallError> {
        if paths.len() > READS_MAX {
            return Err(Refusal::TooMany {
                of: "access paths",
                count: paths.len() as u64,
                max: READS_MAX as u64,
            }
            .into());
        }
        self.wait_until_judged(*at, deadline).await?;
        if !self.store.database().is_default() {
            self.wait_for(*at, deadline).await?;
        }
        // It is read before the history, which may go on meanwhile.
        let judged = self.status.reply().applied.max(at.index);
        let newest = self
            .shared
            .history(self.store.database())
            .and_then(|history| history.last_write_of(paths, clears));
        let log = self.store.place().and_then(|place| place.log);
        Ok(LastWrite { log, index: newest.unwrap_or(judged), judged })
    }

    pub(super) async fn verdicts(self, mut call: Handle<ViewVerdicts>) -> Result<(), CallError> {
        let ViewVerdicts { after, at } = call.request;
        if after > at.index {
            return Err(Refusal::NoEntries { after, until: at.index }.into());
        }
        let count = at.index.0 - after.0;
        if count > VERDICTS_MAX {
            return Err(Refusal::TooMany { of: "entries", count, max: VERDICTS_MAX }.into());
        }
        self.wait_until_judged(at, call.deadline).await?;
        let mut verdicts = Vec::new();
        {
            let outcomes = self.shared.outcomes();
            for index in (after.0..at.index.0).map(|before| LogIndex(before).next()) {
                match outcomes.get(index) {
                    Some(Outcome::Judged(verdict)) => verdicts.push((index, verdict)),
                    Some(Outcome::Skip) => {}
                    None => return Err(Refusal::VerdictNotKept(index).into()),
                }
            }
        }
        call.reply(&VerdictsChunk { verdicts }).await
    }
}
