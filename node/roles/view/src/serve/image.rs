//! Sends this view's image, and the blocks of its files, to new replicas of the same ranges.

use super::service::ViewService;
use crate::bootstrap::image::chunks_of;
use crate::refusal::Refusal;
use beam_store::{LAYOUT, StoredFile};
use beam_wire::CallError;
use beam_wire::message::view::{FileBlock, ViewBlock, ViewImage};
use beam_wire::quic::Handle;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// How long the files of an image stay on the disk after the last request for one of them, even if
/// they were merged.
const LEASE: Duration = Duration::from_secs(180);

impl ViewService {
    pub(super) async fn image(self, mut call: Handle<ViewImage>) -> Result<(), CallError> {
        let layout = call.request.layout;
        let saved = self
            .store
            .saved_snapshot()
            .filter(|_| layout == LAYOUT)
            .ok_or(Refusal::NoImage { layout })?;
        self.leases.add(saved.files().cloned().collect(), self.env.now());
        for chunk in
            self.read(move || chunks_of(&saved)).await.map_err(|e| self.refuse(e.into()))?
        {
            call.reply(&chunk).await?;
        }
        Ok(())
    }

    pub(super) async fn block(self, mut call: Handle<ViewBlock>) -> Result<(), CallError> {
        let (id, number) = (&call.request.file, call.request.block as usize);
        let current = || self.store.snapshot().files().find(|file| file.id() == id).cloned();
        let file = self.leases.renew(id, self.env.now()).or_else(current);
        let file =
            file.filter(|file| number < file.hashes().blocks.len()).ok_or(Refusal::NoBlock)?;
        let bytes = self
            .env
            .blocking_aside(move || file.block(number))
            .await
            .map_err(|e| self.refuse(e.into()))?;
        self.scan.pace(bytes.len() as u64).await;
        call.reply(&FileBlock { bytes: bytes.into() }).await
    }
}

/// The files of the images and cuts that replicas are copying. Clones share them.
#[derive(Clone, Default)]
pub struct Leases(Arc<Mutex<Vec<Lease>>>);

struct Lease {
    files: Vec<Arc<StoredFile>>,
    until: Instant,
    /// If there is one, the lease lasts as long as it does, whatever the time is.
    holder: Option<Weak<()>>,
}

/// Keeps the files of a lease.
pub(super) struct HeldLease {
    _holder: Arc<()>,
}

impl Leases {
    fn add(&self, files: Vec<Arc<StoredFile>>, now: Instant) {
        self.lock().push(Lease { files, until: now + LEASE, holder: None });
    }

    /// Offers some files until the result is dropped. Nobody may ask for them for minutes before
    /// that.
    pub(super) fn add_held(&self, files: Vec<Arc<StoredFile>>, now: Instant) -> HeldLease {
        let holder = Arc::new(());
        self.lock().push(Lease { files, until: now, holder: Some(Arc::downgrade(&holder)) });
        HeldLease { _holder: holder }
    }

    /// Extends the leases that have a file, and returns it.
    fn renew(&self, id: &[u8; 32], now: Instant) -> Option<Arc<StoredFile>> {
        let mut found = None;
        for lease in self.lock().iter_mut() {
            if let Some(file) = lease.files.iter().find(|file| file.id() == id) {
                (found, lease.until) = (Some(file.clone()), now + LEASE);
            }
        }
        found
    }

    /// Ends the leases that were not renewed in time.
    pub fn expire(&self, now: Instant) {
        self.lock().retain(|lease| {
            lease.holder.as_ref().map_or(lease.until > now, |holder| holder.strong_count() > 0)
        });
    }

    /// Ends all leases. A copy that still needs a replaced file asks for a new image.
    pub fn end_all(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Lease>> {
        self.0.lock().expect("no holder panics")
    }
}
