//! Asks for the IPv4 and the IPv6 addresses of a host at once.
//!
//! Some firewalls drop the questions for one family (RFC 4074). So the addresses of one wait only a
//! moment for the other (RFC 8305).

use super::{Resolver, refused};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::{IntoName, RecordType};
use std::net::IpAddr;
use std::time::Duration;

/// How long addresses wait for those of the other family.
const OTHER_FAMILY_WITHIN: Duration = Duration::from_millis(250);

impl Resolver {
    /// The addresses of a host, those of IPv4 first, and their lowest TTL. Fails only if a query
    /// has failed and the other one has returned no address.
    pub(super) async fn addresses(
        &self,
        resolver: &TokioResolver,
        host: impl IntoName,
    ) -> Result<(Vec<IpAddr>, Duration), NetError> {
        let name = host.into_name()?;
        let ask = |family| resolver.lookup(name.clone(), family);
        let mut answers = FuturesUnordered::from_iter([RecordType::A, RecordType::AAAA].map(ask));
        let (mut addresses, mut ttl, mut fault) = (Vec::new(), Duration::MAX, None);
        // Both questions share a turn, so that neither uses up its moment while it waits for one.
        let _permit = self.lookups.acquire().await.expect("the semaphore is never closed");
        loop {
            let answer = if addresses.is_empty() {
                answers.next().await
            } else {
                #[allow(
                    clippy::disallowed_methods,
                    reason = "real DNS servers answer in real time"
                )]
                tokio::time::timeout(OTHER_FAMILY_WITHIN, answers.next()).await.unwrap_or(None)
            };
            match answer {
                Some(Ok(found)) => {
                    for record in found.answers() {
                        ttl = ttl.min(Duration::from_secs(record.ttl.into()));
                        addresses.extend(record.data.ip_addr());
                    }
                }
                Some(Err(e)) if e.is_no_records_found() && !refused(&e) => {}
                Some(Err(e)) => fault = Some(e),
                None => break,
            }
        }

        addresses.sort_by_key(IpAddr::is_ipv6);
        match fault {
            Some(fault) if addresses.is_empty() => Err(fault),
            _ => Ok((addresses, ttl)),
        }
    }
}
