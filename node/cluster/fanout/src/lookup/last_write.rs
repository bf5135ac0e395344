//! Asks any view when some access paths were last written.

use super::Lookups;
use crate::{Question, Topic};
use beam_engine::Clears;
use beam_remote::view::Asking;
use beam_wire::message::request::{LastWriteOptions, LastWriteRequest};
use beam_wire::message::view::{LastWrite, ViewLastWrite};
use beam_wire::{CallError, Code, Range};

impl Lookups<'_> {
    pub(super) async fn ask_for_last_write(
        &self,
        read: ViewLastWrite,
        clears: Clears,
    ) -> Result<LastWrite, CallError> {
        let request = LastWriteRequest {
            read,
            options: LastWriteOptions { ignores_clears: clears == Clears::AreIgnored },
        };
        let mut answer = self.fanout.ask(&request, self.deadline, &self.tally).await?;
        answer
            .found
            .pop()
            .ok_or_else(|| CallError::elsewhere(Code::Internal, "the view named no last write"))
    }
}

impl Question for LastWriteRequest {
    type Call = LastWriteRequest;
    type Found = LastWrite;

    fn topic(&self) -> Topic<'_> {
        Topic { asking: Asking::Verdict, at: self.read.at, space: None, wanted: &[Range::ALL] }
    }

    fn request(&self, _: Range) -> LastWriteRequest {
        self.clone()
    }

    fn take(&self, _: &LastWriteRequest, reply: LastWrite) -> Result<Vec<LastWrite>, CallError> {
        Ok(vec![reply])
    }
}
