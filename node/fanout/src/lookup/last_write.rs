//! Asks any view when some access paths were last written.

use super::Lookups;
use crate::{Question, Topic};
use beam_engine::Clears;
use beam_remote::view::{Asking, View};
use beam_wire::message::Kind;
use beam_wire::message::view::{LastWrite, ViewLastFactWrite, ViewLastWrite};
use beam_wire::{CallError, Code, Range};

impl Lookups<'_> {
    pub(super) async fn ask_for_last_write(
        &self,
        request: ViewLastWrite,
        clears: Clears,
    ) -> Result<LastWrite, CallError> {
        let is_supported = || self.fanout.views().table().iter().all(|view| view.supports(Kind::ViewLastFactWrite));
        let mut answer = match clears == Clears::AreIgnored && is_supported() {
            true => self.fanout.ask(&ViewLastFactWrite(request), self.deadline, &self.tally).await?,
            false => self.fanout.ask(&request, self.deadline, &self.tally).await?,
        };
        answer.found.pop().ok_or_else(|| CallError::elsewhere(Code::Internal, "the view named no last write"))
    }
}

impl Question for ViewLastWrite {
    type Call = ViewLastWrite;
    type Found = LastWrite;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Verdict, at: self.at, space: None, wanted: &[Range::ALL] }
    }

    fn accepts(&self, view: &View) -> bool {
        view.supports(Kind::ViewLastWrite)
    }

    fn request(&self, _: Range) -> ViewLastWrite {
        self.clone()
    }

    fn take(&self, _: &ViewLastWrite, reply: LastWrite) -> Result<Vec<LastWrite>, CallError> {
        Ok(vec![reply])
    }
}

impl Question for ViewLastFactWrite {
    type Call = ViewLastFactWrite;
    type Found = LastWrite;

    fn topic(&self) -> Topic<'_> {
        self.0.topic()
    }

    fn accepts(&self, view: &View) -> bool {
        view.supports(Kind::ViewLastFactWrite)
    }

    fn request(&self, _: Range) -> ViewLastFactWrite {
        self.clone()
    }

    fn take(&self, _: &ViewLastFactWrite, reply: LastWrite) -> Result<Vec<LastWrite>, CallError> {
        Ok(vec![reply])
    }
}
