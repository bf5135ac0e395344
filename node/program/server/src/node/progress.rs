//! How far the roles of a node are, for a caller in its own process.

use super::Node;
use beam_wire::message::log::LogInfoReply;
use beam_wire::message::view::Instance;
use futures::FutureExt;
use std::sync::Arc;

/// The state of the log and the views of a node at one moment.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// The state of its log, while that role is in service.
    pub log: Option<LogInfoReply>,
    /// The state of each view, without its size.
    pub views: Vec<Instance>,
}

impl Node {
    /// A function that returns the node's progress without waiting. It does not keep the node
    /// alive.
    pub fn progress(&self) -> impl Fn() -> Option<Progress> + Send + Sync + use<> {
        let roles = Arc::downgrade(&self.roles);
        move || {
            let running = roles.upgrade()?.running().clone();
            // A reply waits only for sizes.
            let views = running.view.and_then(|view| view.reply(false).now_or_never());
            Some(Progress {
                log: running.log.map(|log| log.info()),
                views: views.map(|reply| reply.instances).unwrap_or_default(),
            })
        }
    }
}
