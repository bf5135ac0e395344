//! Calls that every node answers, whatever its roles.

use serde::{Deserialize, Serialize};

/// Passes on revoked certificates. The receiver adds them to its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRevocations {
    /// The lines of `revoked.txt`, each with the signature of the certificate authority.
    pub list: String,
}

/// All revoked certificates that the receiver knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRevocationsReply {
    /// As in the request.
    pub list: String,
}

call!(NodeRevocations -> NodeRevocationsReply);

/// Passes on renewed certificates. The receiver stores them, uses its own, and passes them on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRenewals {
    /// The certificates, in DER.
    pub certificates: Vec<Vec<u8>>,
}

/// The receiver has stored the certificates, except those that it refuses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRenewalsReply {
    /// The reason for each refused certificate. One that is expired, revoked or superseded is
    /// dropped without a reason.
    pub refused: Vec<String>,
}

call!(NodeRenewals -> NodeRenewalsReply);

/// Asks for the newest certificate with the identity of the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOwnRenewal {
    /// The public key of the caller. Several keys may have the same identity.
    pub public_key: Vec<u8>,
}

/// The newest certificate that the receiver has for that identity and key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeOwnRenewalReply {
    /// In DER.
    pub certificate: Option<Vec<u8>>,
}

call!(NodeOwnRenewal -> NodeOwnRenewalReply);

/// Asks which calls the release of a node knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKinds;

/// The calls that a release knows, whether or not the node has the roles that serve them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKindsReply {
    /// The numbers of the calls.
    pub kinds: Vec<u16>,
}

impl NodeKindsReply {
    /// The calls of this release.
    pub fn own() -> NodeKindsReply {
        NodeKindsReply { kinds: super::Kind::ALL.map(|kind| kind as u16).into() }
    }
}

call!(NodeKinds -> NodeKindsReply);
