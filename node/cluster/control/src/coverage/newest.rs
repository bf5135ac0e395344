//! How far views lag behind the log.
//!
//! A view knows only the entries that its log node reports. If it is cut off from the log, it seems
//! to be up to date. So each view is compared with the newest committed entry that any node
//! reports.

use beam_wire::Version;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::ViewStatusReply;

/// The newest entry known to be committed; none if no node reports one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Newest(Option<Version>);

impl Newest {
    /// As these views report.
    pub fn of<'a>(views: impl IntoIterator<Item = &'a ViewStatusReply>) -> Newest {
        let reported =
            |view: &ViewStatusReply| Some(Version { epoch: view.epoch?, index: view.committed });
        Newest(views.into_iter().filter_map(reported).max())
    }

    /// The newer of this and what these log nodes report.
    pub fn or_log<'a>(self, nodes: impl IntoIterator<Item = &'a LogInfoReply>) -> Newest {
        let reported =
            |node: &LogInfoReply| Some(Version { epoch: node.epoch?, index: node.committed? });
        Newest(self.0.max(nodes.into_iter().filter_map(reported).max()))
    }

    /// The entry, if any is known.
    pub fn version(self) -> Option<Version> {
        self.0
    }

    /// Entries that a view has yet to apply.
    pub fn lag(self, view: &ViewStatusReply) -> u64 {
        // Entries of an earlier epoch that a view knows to be committed may have been lost in a
        // recovery.
        let end = match self.0 {
            Some(newest) if view.epoch <= Some(newest.epoch) => newest.index,
            _ => view.committed,
        };
        end.0.saturating_sub(view.applied.0)
    }

    /// Whether a view answers, and lags by more than an eighth of the verdict window: api nodes
    /// then prefer other datacenters.
    pub fn lags_far(self, view: &ViewStatusReply) -> bool {
        view.state.answers() && self.lag(view) > view.window / 8
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::testing::status;
    use beam_wire::message::view::ViewState;
    use beam_wire::{Epoch, LogIndex};

    #[test]
    fn lag_is_measured_against_the_newest_entry_that_any_node_reports() {
        let view = |epoch: u64, applied: u64, committed: u64| {
            let mut view = status(ViewState::Serving, vec![]);
            view.epoch = (epoch > 0).then_some(Epoch(epoch));
            (view.applied, view.committed, view.window) =
                (LogIndex(applied), LogIndex(committed), 80);
            view
        };
        // The views, and the lag of each.
        let table = [
            (vec![view(1, 100, 120), view(1, 60, 60)], vec![20, 60]),
            // A view of an earlier epoch knows of entries that are gone; one that has applied
            // nothing lacks all.
            (vec![view(2, 90, 95), view(1, 80, 500), view(0, 0, 7)], vec![5, 15, 95]),
            // Before any view has applied an entry, each counts what its log node reports.
            (vec![view(0, 0, 7), view(0, 0, 9)], vec![7, 9]),
        ];
        for (views, lags) in table {
            let newest = Newest::of(&views);
            assert_eq!(
                views.iter().map(|view| newest.lag(view)).collect::<Vec<_>>(),
                lags,
                "{views:#?}"
            );
        }
        let stuck = view(1, 60, 60);
        let lags_far =
            |committed: u64| Newest::of([&stuck, &view(1, 60, committed)]).lags_far(&stuck);
        assert_eq!([lags_far(70), lags_far(71)], [false, true], "an eighth of the window");
    }
}
