//! When a certificate should be renewed.

use crate::authority::BACKDATED;
use crate::certificate::{Certificate, split_chain};
use crate::{CertificateReport, Credentials, Issuer};
use beam_wire::quic::{Peer, Tls};
use std::time::Duration;

/// A certificate authority should be replaced in its last 180 days. That leaves 90 days until it
/// can no longer issue certificates of the default lifetime.
const AUTHORITY_WARNING_DAYS: u64 = 180;

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// What an operator does about a certificate authority that nears its end.
pub const ROLL_AUTHORITY: &str =
    "run `beam cert ca --roll` where ca.key is, and copy the new ca.pem to all nodes and clients";

/// The whole days that a certificate authority has left, if it is time to replace it. Both
/// arguments are Unix times.
pub fn authority_days_left(expiry: Duration, now: Duration) -> Option<u64> {
    Some(expiry.saturating_sub(now).as_secs() / SECONDS_PER_DAY)
        .filter(|days| *days < AUTHORITY_WARNING_DAYS)
}

/// The time that decides when a certificate is renewed, in Unix time.
///
/// Beam's own certificates are overdue in the last third of their lifetime. cert-manager only
/// begins to renew then, so those of other authorities are overdue in their last fifth. For them,
/// the lifetime here is the last three fifths of the real one. Nodes report these two times, so
/// that every reader of a report applies one rule to all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// An hour before the lifetime starts. In Beam's own certificates, this is their start.
    pub not_before: Duration,
    /// The end.
    pub not_after: Duration,
}

impl Validity {
    /// Returns the validity of a certificate with these two times.
    pub(crate) fn new(issuer: Issuer, not_before: Duration, not_after: Duration) -> Validity {
        match issuer {
            Issuer::Beam => Validity { not_before, not_after },
            Issuer::Outside => {
                let watched = not_after.saturating_sub(not_before) * 3 / 5;
                Validity { not_before: not_after.saturating_sub(watched + BACKDATED), not_after }
            }
        }
    }

    /// Returns the validity of credentials.
    pub fn of(credentials: &Credentials) -> Validity {
        credentials.parsed.validity()
    }

    /// Returns the validity of the certificate that an endpoint uses.
    pub fn of_tls(tls: &Tls) -> Validity {
        let issuer = Certificate::of_tls(tls).map_or(Issuer::Beam, |own| own.issuer);
        Validity::new(issuer, tls.not_before, tls.not_after)
    }

    /// Returns the validity of the certificate with which a peer has opened its connection.
    pub fn of_peer(peer: &Peer) -> Validity {
        let read = peer
            .certificate()
            .and_then(|chain| Certificate::read(&split_chain(&chain).0, "it").ok());
        let issuer = read.map_or(Issuer::Beam, |certificate| certificate.issuer);
        Validity::new(issuer, peer.info().not_before, peer.info().not_after)
    }

    /// The lifetime that it was issued with.
    pub fn lifetime(&self) -> Duration {
        self.not_after.saturating_sub(self.not_before + BACKDATED)
    }

    /// Whether to renew it: two fifths of its lifetime are left, or less. A job that runs once a
    /// week does so before anybody is warned.
    pub fn is_due(&self, now: Duration) -> bool {
        self.left(now) * 5 <= self.lifetime() * 2
    }

    /// Whether to warn that it was not renewed: a third of its lifetime is left, or less.
    pub fn is_overdue(&self, now: Duration) -> bool {
        self.left(now) * 3 <= self.lifetime()
    }

    /// Whole days until it expires.
    pub fn days_left(&self, now: Duration) -> u64 {
        self.left(now).as_secs() / SECONDS_PER_DAY
    }

    fn left(&self, now: Duration) -> Duration {
        self.not_after.saturating_sub(now)
    }
}

impl From<&CertificateReport> for Validity {
    fn from(report: &CertificateReport) -> Validity {
        Validity::new(report.issuer, report.not_before, report.not_after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::days;

    #[test]
    fn a_certificate_is_renewed_before_anybody_is_warned() {
        let validity = Validity { not_before: days(100) - BACKDATED, not_after: days(190) };
        assert_eq!(validity.lifetime(), days(90));
        let state = |day| (validity.is_due(days(day)), validity.is_overdue(days(day)));
        assert_eq!(state(153), (false, false));
        assert_eq!(state(154), (true, false));
        assert_eq!(state(159), (true, false));
        assert_eq!(state(160), (true, true));
        assert_eq!(state(191), (true, true));
        assert_eq!((validity.days_left(days(160)), validity.days_left(days(191))), (30, 0));
    }

    #[test]
    fn another_authority_has_time_until_the_last_fifth() {
        for unit in [days(1), Duration::from_secs(6)] {
            let at = |hundredths: u32| days(1000) + unit * hundredths;
            let validity = Validity::new(Issuer::Outside, at(0), at(100));
            assert_eq!(
                [67, 79, 80].map(|time| validity.is_overdue(at(time))),
                [false, false, true]
            );
        }
    }
}
