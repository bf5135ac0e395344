//! Divides the memory that a gateway may take in a container.

use crate::quota::{Quotas, Work};
use beam_client::TEXT_BYTES_MAX;
use beam_engine::{MEMORY_BYTES, Pool};

/// This fraction is for the texts that are checked, as much again for long texts, and the rest for
/// uploads. Downloads and feeds wait within the windows of the connections to api nodes.
const TEXTS_ONE_IN: u64 = 4;
/// A long text is held as a form, which may be three times as long, as a text, and as a request.
const LONG_TEXT_BYTES: u64 = 5 * TEXT_BYTES_MAX as u64;
/// So many uploads can run at once, unless each would get less than any parser needs.
const UPLOADS_MIN: u64 = 4;
const UPLOAD_BYTES_MIN: u64 = 8 << 20;

/// The budgets of a gateway.
pub struct Budgets {
    pub quotas: Quotas,
    pub texts: Pool,
    /// The most memory of one upload, if that is less than usual.
    pub upload_bytes: Option<u64>,
}

impl Budgets {
    /// Budgets that take at most so many bytes together.
    pub fn within(limit_bytes: Option<u64>) -> Budgets {
        let Some(limit_bytes) = limit_bytes else {
            return Budgets {
                quotas: Quotas::new(Work::in_all),
                texts: Pool::default(),
                upload_bytes: None,
            };
        };
        let texts_bytes = limit_bytes / TEXTS_ONE_IN;
        let uploads_bytes = limit_bytes - 2 * texts_bytes;
        let upload_bytes =
            (uploads_bytes / UPLOADS_MIN).clamp(UPLOAD_BYTES_MIN, MEMORY_BYTES as u64);
        let slots = |work: Work| match work {
            Work::Upload => ((uploads_bytes / upload_bytes) as usize).clamp(1, work.in_all()),
            Work::LongText => ((texts_bytes / LONG_TEXT_BYTES) as usize).clamp(1, work.in_all()),
            _ => work.in_all(),
        };
        Budgets {
            quotas: Quotas::new(slots),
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
            let Budgets { quotas, upload_bytes, .. } = Budgets::within(Some(limit_mib << 20));
            (quotas.slots(Work::Upload), upload_bytes.map(|bytes| bytes >> 20))
        };
        assert_eq!(
            [32, 1024, 8192, 1 << 20].map(uploads),
            [(2, Some(8)), (4, Some(128)), (8, None), (80, None)]
        );
    }

    #[test]
    fn all_long_texts_together_fit_into_the_limit() {
        let slots =
            |limit_mib: u64| Budgets::within(Some(limit_mib << 20)).quotas.slots(Work::LongText);
        assert_eq!([32, 1024, 8192].map(slots), [1, 3, 5]);
    }
}
