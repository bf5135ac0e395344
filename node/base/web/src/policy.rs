//! Which URLs and addresses the operator's list allows.

use crate::WebError;
use beam_wire::topology::Federation;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use url::Url;

/// What IANA's registries of special addresses do not call globally reachable, multicast, and IPv6
/// with an IPv4 address inside.
static NOT_PUBLIC: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let networks = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 \
                    192.0.0.0/24 192.0.2.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 \
                    203.0.113.0/24 224.0.0.0/3 ::/3 4000::/2 8000::/1 2001::/23 2001:db8::/32 \
                    2002::/16 3fff::/20";
    networks.split(' ').map(|network| network.parse().expect("it is a network")).collect()
});

/// Checks a URL without any request. Returns the file with its credentials, if it has any.
///
/// # Errors
/// [`WebError::Refused`] unless it is below a listed prefix.
pub fn listed<'p>(policy: &'p Federation, url: &str) -> Result<Option<&'p Path>, WebError> {
    let refused = |why: &str| WebError::Refused(why.into());
    let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url
        .ok_or_else(|| refused("only http and https URLs are fetched. `beam load` reads files"))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(refused(
            "a URL may have no user and password: an operator lists them under \
             [[federation.credential]]",
        ));
    }
    // Parsing has removed plain `..`. Some servers see one in `..%2F` or `..;`, too.
    if percent_decode_str(url.path())
        .decode_utf8_lossy()
        .split(['/', '\\', ';'])
        .any(|segment| segment == "..")
    {
        return Err(refused("the path of a URL may have no encoded `..`"));
    }
    if !policy.allow.iter().any(|prefix| is_below(&url, prefix)) {
        let prefix = &url[..url::Position::AfterPath];
        return Err(refused(&format!(
            "this URL is not allowed. An operator allows it in topology.toml, under [federation]: \
             allow = [\"{prefix:.300}\"]"
        )));
    }
    let credentials =
        policy.credentials.iter().filter(|credential| is_below(&url, &credential.prefix));
    Ok(credentials
        .max_by_key(|credential| credential.prefix.path().len())
        .map(|credential| &*credential.authorization_file))
}

/// Hosts and the segments of paths are compared as wholes.
fn is_below(url: &Url, prefix: &Url) -> bool {
    let ends_segment =
        |rest: &str| rest.is_empty() || rest.starts_with('/') || prefix.path().ends_with('/');
    url.origin() == prefix.origin()
        && url.path().strip_prefix(prefix.path()).is_some_and(ends_segment)
}

/// Returns only the allowed addresses of a name. A URL with an address is not resolved: the list
/// has that address itself.
pub struct Resolver(pub Arc<Federation>);

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let policy = self.0.clone();
        Box::pin(async move {
            let found = Vec::from_iter(tokio::net::lookup_host((name.as_str(), 0)).await?);
            let allowed = Vec::from_iter(
                found.iter().copied().filter(|address| is_allowed(&policy, address.ip())),
            );
            if let (Some(first), []) = (found.first(), &allowed[..]) {
                let advice = format!(
                    "An operator allows it in topology.toml, under [federation]: networks = \
                     [\"{}\"]",
                    IpNet::from(first.ip())
                );
                return Err(WebError::Refused(format!(
                    "{} has no public address. {advice}",
                    name.as_str()
                ))
                .into());
            }
            Ok(Box::new(allowed.into_iter()) as Addrs)
        })
    }
}

fn is_allowed(policy: &Federation, address: IpAddr) -> bool {
    let has_it = |network: &IpNet| network.contains(&address.to_canonical());
    policy.networks.iter().any(has_it) || !NOT_PUBLIC.iter().any(has_it)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_whole_hosts_and_segments() {
        let policy = Federation {
            allow: vec!["https://a.example/data".parse().unwrap()],
            ..Federation::default()
        };
        for url in [
            "https://a.example/data",
            "HTTPS://A.example:443/data/a%2Fb?x=..",
            "https://a.example/x/../data#y",
        ] {
            assert!(listed(&policy, url).is_ok(), "{url}");
        }
        let ends = [
            ".b.example/data",
            "@b.example/data",
            ":444/data",
            "/database",
            "/data/../x",
            "/data/%2e%2E/x",
            "/data/..%2fx",
            "/data/..;/x",
        ];
        let others = ["http://a.example/data", "https://user@a.example/data", "file:///data"]
            .map(String::from);
        for url in ends.map(|end| format!("https://a.example{end}")).into_iter().chain(others) {
            assert!(matches!(listed(&policy, &url), Err(WebError::Refused(_))), "{url}");
        }
    }

    #[test]
    fn an_address_is_public_or_in_a_listed_network() {
        let policy =
            Federation { networks: vec!["10.1.0.0/16".parse().unwrap()], ..Federation::default() };
        let cases = [
            (true, "10.1.2.3 ::ffff:10.1.0.1 172.32.0.1 2a00::1"),
            (
                false,
                "10.2.0.1 127.0.0.2 0.0.0.0 169.254.0.1 ::1 ::ffff:127.0.0.1 fd00::1 fe80::1 \
                 64:ff9b::a00:1",
            ),
        ];
        for (expected, addresses) in cases {
            addresses.split(' ').for_each(|own| {
                assert_eq!(is_allowed(&policy, own.parse().unwrap()), expected, "{own}")
            });
        }
    }
}
