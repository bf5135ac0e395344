//! Divides the memory that a gateway may take in a container.

use super::share::{Shares, Work};
use beam_engine::{MEMORY_BYTES, Pool};

/// This fraction is for the texts that are checked, and the rest for uploads.
const TEXTS_ONE_IN: u64 = 4;
/// So many uploads can run at once, unless each would get less than any parser needs.
const UPLOADS_MIN: u64 = 4;
const UPLOAD_BYTES_MIN: u64 = 8 << 20;

/// The budgets of a gateway.
pub struct Budgets {
    pub shares: Shares,
    pub texts: Pool,
    /// The most memory of one upload, if that is less than usual.
    pub upload_bytes: Option<u64>,
}

impl Budgets {
    /// Budgets that take at most so many bytes together.
    pub fn within(limit_bytes: Option<u64>) -> Budgets {
        let Some(limit_bytes) = limit_bytes else {
            return Budgets { shares: Shares::new(Work::in_all), texts: Pool::default(), upload_bytes: None };
        };
        let texts_bytes = limit_bytes / TEXTS_ONE_IN;
        let uploads_bytes = limit_bytes - texts_bytes;
        let upload_bytes = (uploads_bytes / UPLOADS_MIN).clamp(UPLOAD_BYTES_MIN, MEMORY_BYTES as u64);
        let places = |work: Work| match work {
            Work::Upload => ((uploads_bytes / upload_bytes) as usize).clamp(1, work.in_all()),
            _ => work.in_all(),
        };
        Budgets {
            shares: Shares::new(places),
            texts: Pool::limited(texts_bytes as usize),
            upload_bytes: Some(upload_bytes).filter(|bytes| *bytes < MEMORY_BYTES as u64),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_uploads_together_fit_into_the_limit() {
        let uploads = |limit_mib: u64| {
            let Budgets { shares, upload_bytes, .. } = Budgets::within(Some(limit_mib << 20));
            (shares.places(Work::Upload), upload_bytes.map(|bytes| bytes >> 20))
        };
        assert_eq!([32, 1024, 8192, 1 << 20].map(uploads), [(3, Some(8)), (4, Some(192)), (12, None), (64, None)]);
    }
}
