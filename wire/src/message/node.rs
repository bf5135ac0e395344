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
