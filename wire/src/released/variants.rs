//! Translates the calls of version 0.2.0 and earlier that differ from one of today's in a single
//! point.
//!
//! Unlike the other replaced calls, these may name a database.

use super::Translated;
use crate::CallError;
use crate::message::database::{DATABASE_TAG, InDatabase};
use crate::message::history::{ApiHistory, History};
use crate::message::indexes::{AllIndexes, ApiAllIndexes, BuildProgress, ViewAllIndexes};
use crate::message::loads::{ApiHistoryRows, HistoryRows};
use crate::message::request::{CheckpointOptions, CheckpointRequest, HistoryOptions, IndexOptions};
use crate::message::request::{LastWriteOptions, LastWriteRequest};
use crate::message::search::{ApiIndexes, ViewIndexes};
use crate::message::support::Support;
use crate::message::tagged::{Encoded, decode_request};
use crate::message::view::{ViewLastFactWrite, ViewPackedCheckpoint};
use crate::message::{Call, Kind};
use crate::settings::IndexDefinition;

/// Whether a view can send its checkpoint packed, in one way or the other.
pub fn packs_checkpoints(view: &Support) -> bool {
    view.has(Kind::ViewPackedCheckpoint)
}

/// The call that has replaced one of this kind; none if it is no variant.
pub(super) fn to_current(kind: Kind, bytes: &[u8]) -> Result<Option<Translated>, CallError> {
    match kind {
        Kind::ViewLastFactWrite => translate(bytes, |ViewLastFactWrite(read)| {
            Some(Translated::to(LastWriteRequest {
                read,
                options: LastWriteOptions { ignores_clears: true },
            }))
        }),
        Kind::ViewPackedCheckpoint => translate(bytes, |ViewPackedCheckpoint { epoch }| {
            Some(Translated::to(CheckpointRequest {
                epoch,
                options: CheckpointOptions { is_packed: true },
            }))
        }),
        Kind::ViewIndexes => translate(bytes, |ViewIndexes { at, indexes }| {
            let indexes = indexes.into_iter().map(IndexDefinition::Text).collect();
            let request =
                ViewAllIndexes { at, indexes, options: IndexOptions { has_only_texts: true } };
            Some(Translated::with_replies(request, BuildProgress::of_text_index))
        }),
        Kind::ApiIndexes => translate(bytes, |ApiIndexes| {
            Some(Translated::with_replies(ApiAllIndexes, |all| [all.of_text_indexes()]))
        }),
        Kind::ApiHistory => translate(bytes, |history: ApiHistory| {
            let request = ApiHistoryRows {
                history,
                listed: Vec::new(),
                options: HistoryOptions { splits_loads: true },
            };
            Some(Translated::with_replies(request, |rows| [History::from(rows)]))
        }),
        _ => Ok(None),
    }
}

/// The variant that a peer serves in place of a request which it does not support; none if it has
/// none.
pub(super) fn to_variant(
    request: &Encoded,
    peer: &Support,
) -> Result<Option<Translated>, CallError> {
    let (bytes, has_kind) = (&request.bytes(), peer.has(request.kind));
    let variant = match request.kind {
        Kind::ViewLastWrite => translate(bytes, |LastWriteRequest { read, options }| {
            options.ignores_clears.then(|| Translated::to(ViewLastFactWrite(read)))
        }),
        Kind::ViewCheckpoint => translate(bytes, |CheckpointRequest { epoch, options }| {
            options.is_packed.then(|| Translated::to(ViewPackedCheckpoint { epoch }))
        }),
        Kind::ViewAllIndexes if !has_kind => {
            translate(bytes, |ViewAllIndexes { at, indexes, .. }| {
                let indexes = indexes.iter().filter_map(|index| index.text()).collect();
                Some(Translated::with_replies(ViewIndexes { at, indexes }, |progress| {
                    [BuildProgress::from(progress)]
                }))
            })
        }
        Kind::ApiAllIndexes if !has_kind => translate(bytes, |ApiAllIndexes| {
            Some(Translated::with_replies(ApiIndexes, |texts| [AllIndexes::from(texts)]))
        }),
        // A node that knows no loads lists each transaction.
        Kind::ApiHistoryRows => translate(bytes, |ApiHistoryRows { history, listed, options }| {
            let rows_of = move |history| {
                let mut rows = HistoryRows::from(history);
                rows.next.iter_mut().for_each(|page| page.listed.clone_from(&listed));
                [rows]
            };
            (options.splits_loads || !has_kind).then(|| Translated::with_replies(history, rows_of))
        }),
        _ => Ok(None),
    }?;

    let is_supported = |Translated { request, .. }: &Translated| {
        peer.has(request.kind)
            && (request.options.is_empty() || peer.has_option(request.kind, DATABASE_TAG))
    };
    Ok(variant.filter(is_supported))
}

/// Translates a request, and keeps its database.
fn translate<C: Call>(
    bytes: &[u8],
    translate: impl FnOnce(C) -> Option<Translated>,
) -> Result<Option<Translated>, CallError> {
    let InDatabase { request, database } = decode_request(bytes)?;
    let Some(mut translated) = translate(request) else { return Ok(None) };
    if let Some(database) = database {
        translated.request = translated.request.in_database(&database);
    }
    Ok(Some(translated))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::database::DatabaseKey;
    use crate::message::history::Subset;
    use crate::message::view::ViewLastWrite;
    use crate::released::{to_current, to_supported};
    use crate::{Code, Epoch, LogIndex, Position, Version};

    const AT: Version = Version { epoch: Epoch(1), index: LogIndex(7) };

    /// What version 0.2.0 knows of these calls.
    fn of_second_release() -> Support {
        let mut support = Support::current();
        for kind in
            [Kind::ViewLastWrite, Kind::ViewCheckpoint, Kind::ViewAllIndexes, Kind::ApiHistoryRows]
        {
            support.calls.get_mut(&(kind as u16)).unwrap().retain(|tag| *tag == DATABASE_TAG);
        }
        support
    }

    fn in_shop(request: &impl Call) -> Encoded {
        Encoded::of(request).in_database(&DatabaseKey::Name("shop".parse().unwrap()))
    }

    fn history(splits_loads: bool) -> ApiHistoryRows {
        let history = ApiHistory {
            after: None,
            until: Position::Latest,
            subset: Subset::default(),
            limit: 3,
        };
        ApiHistoryRows { history, listed: Vec::new(), options: HistoryOptions { splits_loads } }
    }

    fn last_write() -> LastWriteRequest {
        let read = ViewLastWrite { at: AT, paths: vec![5] };
        LastWriteRequest { read, options: LastWriteOptions { ignores_clears: true } }
    }

    #[test]
    fn an_option_travels_as_its_variant_and_comes_back_with_its_database() {
        let checkpoint = CheckpointRequest {
            epoch: Some(Epoch(2)),
            options: CheckpointOptions { is_packed: true },
        };
        for (request, variant) in [
            (in_shop(&last_write()), Kind::ViewLastFactWrite),
            (in_shop(&checkpoint), Kind::ViewPackedCheckpoint),
            (in_shop(&history(true)), Kind::ApiHistory),
        ] {
            assert_eq!(
                to_supported(request.clone(), &Support::current()).unwrap().request,
                request
            );
            let sent = to_supported(request.clone(), &of_second_release()).unwrap().request;
            assert_eq!(sent.kind, variant);
            assert_eq!(to_current(sent.kind, &sent.bytes()).unwrap().unwrap().request, request);
        }
    }

    #[test]
    fn the_first_release_gets_what_it_knows_and_no_request_for_another_database() {
        let first = Support::of_released(3);
        let announcement =
            ViewAllIndexes { at: AT, indexes: Vec::new(), options: IndexOptions::default() };
        for (request, kind) in [
            (Encoded::of(&last_write()), Kind::ViewLastWrite),
            (Encoded::of(&history(false)), Kind::ApiHistory),
            (Encoded::of(&ApiAllIndexes), Kind::ApiIndexes),
            (Encoded::of(&announcement), Kind::ViewIndexes),
        ] {
            let sent = to_supported(request, &first).unwrap().request;
            assert_eq!((sent.kind, sent.options), (kind, Vec::new()));
        }
        let refusal = to_supported(in_shop(&history(false)), &first).err().unwrap();
        assert_eq!(refusal.code, Code::UnknownKind);
    }
}
