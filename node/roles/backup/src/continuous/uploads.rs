//! The progress of a writer's large uploads, for the terminal, the status and the metrics.

use crate::bucket::{Bucket, Meter};
use beam_wire::message::ownership::Upload;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Smaller uploads take at most two seconds at 1 Mbit/s, and are not shown.
const SHOWN_BYTES_MIN: u64 = 256 << 10;

/// The uploads that are under way. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Uploads(Arc<Mutex<Vec<Counted>>>);

/// What an upload has sent, and its size.
type Counted = (Weak<Meter>, u64);

impl Uploads {
    /// All uploads together; none if they are small.
    pub fn progress(&self) -> Option<Upload> {
        let mut sum = Upload { sent_bytes: 0, total_bytes: 0 };
        for (meter, bytes) in self.running().iter() {
            sum.sent_bytes += meter.upgrade().map_or(*bytes, |meter| meter.sent().min(*bytes));
            sum.total_bytes += bytes;
        }
        (sum.total_bytes >= SHOWN_BYTES_MIN).then_some(sum)
    }

    /// The bucket for an upload of this size, which counts until that handle is dropped.
    pub(super) fn begin(&self, bucket: &Bucket, bytes: u64) -> Bucket {
        let meter = Arc::new(Meter::default());
        self.running().push((Arc::downgrade(&meter), bytes));
        bucket.metered(meter)
    }

    fn running(&self) -> MutexGuard<'_, Vec<Counted>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|(meter, _)| meter.strong_count() > 0);
        all
    }
}
