//! Undoes an interrupted load, whose files are about to be loaded again.

use anyhow::{Result, ensure};
use beam_client::{Client, OnConflict, Revert, Subset};
use beam_client_core::{LoadId, LoadSpan};
use std::time::Duration;

/// A revert takes about as long as its load.
const TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Fails, and changes nothing, if others have written the same values since.
pub async fn undo(client: &Client, load: LoadId) -> Result<()> {
    let LoadSpan { after, until } = client.find_load(load).await?;
    let revert =
        Revert { after, until, subset: Subset::default(), on_conflict: OnConflict::Refuse };
    let reverted = client.within(TIMEOUT).revert_of(Some(load), &revert, drop).await?;
    ensure!(reverted.conflicts == 0, "later transactions have written the same values");
    Ok(())
}
