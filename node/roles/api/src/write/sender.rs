//! The sender of a write and its privilege. Each kind of call states these in its own options,
//! which are translated only here.

use beam_wire::command::Writer;
use beam_wire::message::request::{RevertRequest, TransactOptions, UpdateOptions};
use beam_wire::{ClientRole, Identity, Name};

/// What a write may change. Each variant includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Privilege {
    Data,
    /// The reserved graphs of the settings and the shapes, too. A client that acts for a user can
    /// guard these graphs by their names, but cannot know which other graphs hold shapes.
    ReservedGraphs,
    /// The graphs that are linked as shapes, too.
    Everything,
}

/// The client that sends a write, and the user for whom it acts.
#[derive(Clone)]
pub(crate) struct Sender {
    pub writer: Writer,
    pub privilege: Privilege,
    /// Whether this is a large copy, which is validated after its commit. Only admins may ask for
    /// that, since they may remove shapes anyway.
    pub skips_validation: bool,
}

impl Sender {
    /// A request can only lower the privilege of its certificate.
    fn new(client: &Identity, user: Option<Name>, claimed: Privilege) -> Sender {
        let is_admin = client.client_role() == Some(ClientRole::Admin);
        let privilege = if is_admin { claimed } else { Privilege::Data };
        Sender {
            writer: Writer { client: client.name().clone(), user },
            privilege,
            skips_validation: false,
        }
    }

    fn for_user(client: &Identity, user: Option<&Name>, is_user_admin: bool) -> Sender {
        let claimed = if user.is_none() || is_user_admin {
            Privilege::Everything
        } else {
            Privilege::ReservedGraphs
        };
        Sender::new(client, user.cloned(), claimed)
    }

    /// The sender of an entry that changes no facts.
    pub fn of_empty(client: &Identity, user: Option<Name>) -> Sender {
        Sender::new(client, user, Privilege::Data)
    }

    /// The sender of an update whose text this node has made.
    pub fn of_own_text(client: &Identity) -> Sender {
        Sender { privilege: Privilege::Everything, ..Sender::of_empty(client, None) }
    }

    pub fn of_update(client: &Identity, options: &UpdateOptions) -> Sender {
        let claimed =
            if options.protects_settings { Privilege::Data } else { Privilege::Everything };
        Sender::new(client, options.tenant.clone(), claimed)
    }

    pub fn of_transact(client: &Identity, options: &TransactOptions) -> Sender {
        let sender = Sender::for_user(client, options.user.as_ref(), options.is_user_admin);
        Sender {
            skips_validation: options.skips_validation && sender.privilege == Privilege::Everything,
            ..sender
        }
    }

    pub fn of_revert(
        client: &Identity,
        RevertRequest { revert, options }: &RevertRequest,
    ) -> Sender {
        Sender::for_user(client, revert.user.as_ref(), options.is_user_admin)
    }
}
