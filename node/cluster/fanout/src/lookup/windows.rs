//! Asks the views of the object space to search their spatial indexes.

use super::Lookups;
use super::search::has_indexes;
use crate::{Question, Topic};
use beam_remote::view::{Asking, View, Views};
use beam_wire::message::spatial::{ViewSearchWindows, WindowReply, WindowResult, WindowSearch};
use beam_wire::{CallError, Code, Range, Space, Version};

impl Lookups<'_> {
    pub(super) async fn ask_for_windows(
        &self,
        search: &WindowSearch,
    ) -> Result<Vec<WindowReply>, CallError> {
        if !self.fanout.views().table().iter().all(has_indexes) {
            return Ok(vec![WindowReply::Unready]);
        }
        let question = Windows { at: self.at, search };
        let replies = self.fanout.ask(&question, self.deadline, &self.tally).await?.found;
        if replies.contains(&WindowReply::Unready) {
            self.estimates.missed_indexes().note(self.fanout.database());
        }
        Ok(replies)
    }
}

struct Windows<'a> {
    at: Version,
    search: &'a WindowSearch,
}

impl Question for Windows<'_> {
    type Call = ViewSearchWindows;
    type Found = WindowReply;

    fn topic(&self) -> Topic<'_> {
        Topic {
            asking: Asking::Query,
            at: self.at,
            space: Some(Space::Object),
            wanted: &[Range::ALL],
        }
    }

    fn accepts(&self, view: &View) -> bool {
        has_indexes(view)
    }

    fn request(&self, range: Range) -> ViewSearchWindows {
        ViewSearchWindows { at: self.at, range, search: self.search.clone() }
    }

    fn take(
        &self,
        _: &ViewSearchWindows,
        reply: WindowReply,
    ) -> Result<Vec<WindowReply>, CallError> {
        let windows = self.search.windows.len();
        let is_count = self.search.wanted == WindowResult::Count;
        let fits = match &reply {
            WindowReply::Objects(found) if found.is_empty() => return Ok(Vec::new()),
            WindowReply::Objects(found) => {
                !is_count && found.iter().all(|(window, _)| (*window as usize) < windows)
            }
            WindowReply::Counts(counts) => is_count && counts.len() == windows,
            WindowReply::TooMany | WindowReply::Unready => true,
        };
        match fits {
            true => Ok(vec![reply]),
            false => Err(CallError::elsewhere(
                Code::Internal,
                "a view has answered for other windows than were asked for",
            )),
        }
    }
}
