//! When a certificate should be renewed.

use crate::authority::BACKDATED;
use crate::{CertificateReport, Credentials};
use std::time::Duration;

/// A certificate authority should be replaced in its last 180 days. That leaves 90 days until it can no longer issue
/// certificates of the default lifetime.
const AUTHORITY_WARNING_DAYS: u64 = 180;

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// What an operator does about a certificate authority that nears its end.
pub const ROLL_AUTHORITY: &str =
    "run `beam cert ca --roll` where ca.key is, and copy the new ca.pem to all nodes and clients";

/// The whole days that a certificate authority has left, if it is time to replace it. Both arguments are Unix times.
pub fn authority_days_left(expiry: Duration, now: Duration) -> Option<u64> {
    Some(expiry.saturating_sub(now).as_secs() / SECONDS_PER_DAY).filter(|days| *days < AUTHORITY_WARNING_DAYS)
}

/// The time in which a certificate is valid, in Unix time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    /// The start, in the certificate: an hour before it was issued.
    pub not_before: Duration,
    /// The end.
    pub not_after: Duration,
}

impl Validity {
    /// That of credentials.
    pub fn of(credentials: &Credentials) -> Validity {
        Validity { not_before: credentials.not_before(), not_after: credentials.not_after() }
    }

    /// The lifetime that it was issued with.
    pub fn lifetime(&self) -> Duration {
        self.not_after.saturating_sub(self.not_before + BACKDATED)
    }

    /// Whether to renew it: two fifths of its lifetime are left, or less. A job that runs once a week does so before anybody is
    /// warned.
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
        Validity { not_before: report.not_before, not_after: report.not_after }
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
}
