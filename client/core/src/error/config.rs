//! Errors of the configuration: what is wrong, and which setting to change.

use beam_certs::CertError;
use beam_wire::env::dns::ResolverError;
use beam_wire::topology::TopologyError;

/// The configuration is missing or invalid.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The `topology.toml` cannot be read or is invalid.
    #[error("{0}{advice}", advice = topology_advice(.0))]
    Topology(TopologyError),
    /// The certificate cannot be read or used.
    #[error("{0}{advice}", advice = certificate_advice(.0))]
    Certificate(CertError),
    /// The topology does not have the preferred datacenter.
    #[error(
        "unknown datacenter {name:?}: the topology has {known}; set --datacenter or \
         BEAM_DATACENTER to one of them"
    )]
    UnknownDatacenter {
        /// The requested name.
        name: String,
        /// The datacenters of the topology, separated by commas.
        known: String,
    },
    /// The DNS configuration of the operating system cannot be read.
    #[error(transparent)]
    Resolver(#[from] ResolverError),
    /// A command line option has no value.
    #[error("the option {0} needs a value")]
    MissingValue(String),
}

// Their messages are part of the ones above, so they are not sources as well: a caller that prints
// the whole chain would repeat them.
impl From<TopologyError> for ConfigError {
    fn from(error: TopologyError) -> ConfigError {
        ConfigError::Topology(error)
    }
}

impl From<CertError> for ConfigError {
    fn from(error: CertError) -> ConfigError {
        ConfigError::Certificate(error)
    }
}

fn topology_advice(error: &TopologyError) -> &'static str {
    match error {
        TopologyError::Unreadable { .. } => {
            "; set --topology or BEAM_TOPOLOGY to the topology.toml of the cluster"
        }
        TopologyError::Faulty { .. } => "",
    }
}

fn certificate_advice(error: &CertError) -> &'static str {
    match error {
        CertError::Missing { .. } => {
            "; or set --certs or BEAM_CERTS to the directory of the certificates, and --client or \
             BEAM_CLIENT to the name of the client"
        }
        _ => "",
    }
}
