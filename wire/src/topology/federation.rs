//! `[federation]`: the servers that SERVICE and LOAD may call.

use super::table::Section;
use ipnet::IpNet;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;
use url::Url;

/// What api nodes may fetch. By default that is nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    /// The prefixes of the allowed URLs.
    pub allow: Vec<Url>,
    /// The networks to which their names may resolve, in addition to public addresses.
    pub networks: Vec<IpNet>,
    /// Credentials for some of them.
    pub credentials: Vec<Credential>,
    /// The most calls of one query or update. The default carries a million bindings.
    pub calls: u64,
    /// The size of all its responses.
    pub response_bytes: u64,
    /// The time of one call. The default is below the 30 s of a query over HTTP.
    pub timeout: Duration,
}

/// How an api node identifies itself to some URLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// The prefix of the URLs.
    pub prefix: Url,
    /// A file on each api node with the value of the header `Authorization`. Clients read the
    /// topology, so it has no secrets.
    pub authorization_file: PathBuf,
}

impl Default for Federation {
    fn default() -> Federation {
        let (allow, networks, credentials) = Default::default();
        Federation {
            allow,
            networks,
            credentials,
            calls: 1000,
            response_bytes: 256 << 20,
            timeout: Duration::from_secs(20),
        }
    }
}

pub(super) fn read(mut section: Section<'_>) -> Federation {
    let default = Federation::default();
    let allow = section.list::<Prefix>("allow").into_iter().flat_map(|list| list.value);
    let networks = section.list::<Network>("networks").into_iter().flat_map(|list| list.value);
    let federation = Federation {
        allow: allow.map(|prefix| prefix.value.0).collect(),
        networks: networks.map(|network| network.value.0).collect(),
        credentials: section.sections("credential").into_iter().filter_map(credential).collect(),
        calls: section.integer("calls", 1..=1 << 20).map_or(default.calls, |calls| calls.value),
        response_bytes: section
            .integer("response_mib", 1..=1 << 20)
            .map_or(default.response_bytes, |mib| mib.value << 20),
        timeout: section
            .integer("timeout_ms", 1..=3_600_000)
            .map_or(default.timeout, |ms| Duration::from_millis(ms.value)),
    };
    section.end();
    federation
}

fn credential(mut section: Section<'_>) -> Option<Credential> {
    let prefix = section.required::<Prefix>("prefix");
    let file = section.required("authorization_file");
    section.end();
    Some(Credential { prefix: prefix?.value.0, authorization_file: file?.value })
}

struct Prefix(Url);

impl FromStr for Prefix {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Prefix, &'static str> {
        let is_plain = |url: &Url| {
            matches!(url.scheme(), "http" | "https")
                && url.as_str() == url.origin().ascii_serialization() + url.path()
        };
        let url = Url::parse(text).ok().filter(|url| is_plain(url) && !text.contains('*'));
        url.map(Prefix).ok_or(
            "write a prefix such as \"https://example.org/sparql\", without a user, `?`, `#` or \
             `*`",
        )
    }
}

struct Network(IpNet);

impl FromStr for Network {
    type Err = String;

    fn from_str(text: &str) -> Result<Network, String> {
        text.parse()
            .map(Network)
            .map_err(|_| format!("{text:?} is not a network such as \"10.1.0.0/16\""))
    }
}
