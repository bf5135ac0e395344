//! Reports whether this node is in contact with the majority, so that appenders and readers leave
//! it when it is not.
//!
//! A log node that is cut from the leader keeps its connections to its own datacenter, and to a
//! reader it looks like an idle log. The reports are repeated, so that callers also notice a node
//! that is dead or paused.

use super::readiness::Readiness;
use crate::consensus::group::{Group, Leader};
use crate::consensus::leadership::{Hearing, Leadership};
use crate::consensus::transfer::Transfers;
use crate::types::{Watch, WatchSender};
use beam_wire::error::CallError;
use beam_wire::message::log::{CONTACT_EVERY, LogContact, LogContactReply};
use beam_wire::quic::Handle;
use openraft::async_runtime::{WatchReceiver, WatchSender as _};
use std::sync::Arc;

/// The checks between two regular reports. A change is reported at the next check, within 20 ms.
const CHECKS_PER_REPORT: u32 = 5;

/// The task that checks whether this node is in contact with the majority.
pub(super) struct Contact {
    pub group: Group,
    pub readiness: Readiness,
    pub leadership: Arc<Leadership>,
    pub transfers: Arc<Transfers>,
    pub reports: WatchSender<bool>,
}

impl Contact {
    /// Publishes the reports on one channel, which serves all callers. Never returns.
    pub async fn run(self) {
        for check in (0..CHECKS_PER_REPORT).cycle() {
            let in_contact = self.is_in_contact();
            self.reports.send_if_modified(|last| {
                std::mem::replace(last, in_contact) != in_contact || check == 0
            });
            self.group.env.sleep(CONTACT_EVERY / CHECKS_PER_REPORT).await;
        }
    }

    fn is_in_contact(&self) -> bool {
        let Contact { group, readiness, leadership, transfers, .. } = self;
        let has_leader = match group.leader() {
            Leader::ThisNode => {
                leadership.acks().has_majority(group.env.now(), group.options.unheard_after())
            }
            Leader::Other { .. } => {
                leadership.silence() < group.options.missed_after()
                    && leadership.hearing() == Hearing::Heard
            }
            Leader::Unknown => false,
        };
        (has_leader || transfers.is_under_way())
            && readiness.superseded.check().is_ok()
            && !readiness.store.hangs()
    }
}

/// Sends the reports to one caller.
pub(super) async fn report(
    mut reports: Watch<bool>,
    mut call: Handle<LogContact>,
) -> Result<(), CallError> {
    loop {
        let in_contact = *reports.borrow_and_update();
        call.reply(&LogContactReply { in_contact }).await?;
        if reports.changed().await.is_err() {
            return Ok(());
        }
    }
}
