//! Restores the directory of a view from a backup. The view may hold any ranges, independently of
//! the partitioning at the time of the backup.

use super::base::{self, Piece};
use super::database::{DatabaseError, base_in, check};
use beam_remote::copy::target::{CopyDestination, FactVersion};
use beam_segments::keys::Order;
use beam_store::{OpenError, StorageError, Store, StoreOptions, orders};
use beam_view::StoreTarget;
use beam_view::verdicts::detach::detach_from_log;
use beam_wire::env::Env;
use beam_wire::message::view::Served;
use beam_wire::{Name, Point, Space, Version};
use std::path::{Path, PathBuf};

/// Why a view can't be restored.
#[derive(Debug, thiserror::Error)]
pub enum FillError {
    /// The backup cannot be used.
    #[error(transparent)]
    Backup(#[from] DatabaseError),
    /// A file of the backup is damaged.
    #[error(
        "{}: {why}. The database can't be restored without this file: use another backup",
        .file.display()
    )]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// The backup is of another cluster.
    #[error("the backup is of cluster {found}, the topology of {wanted}")]
    OtherCluster {
        /// The cluster of the backup.
        found: Name,
        /// The cluster of the topology.
        wanted: Name,
    },
    /// The directory of the view cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The disk of the view failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// A restored view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Filled {
    /// The version of its data.
    pub at: Version,
    /// Live facts of its subject space, in all databases.
    pub facts: u64,
}

/// Fills an empty directory. After an interruption, the directory must be emptied. `report` is
/// called with the number of bytes read, and the total for the backup.
pub async fn fill(
    env: &Env,
    backup: &Path,
    cluster: &Name,
    serves: &[Served],
    directory: &Path,
    report: impl FnMut(u64, u64),
) -> Result<Filled, FillError> {
    let (base, ..) = check(backup)?;
    if base.cluster != *cluster {
        return Err(FillError::OtherCluster { found: base.cluster, wanted: cluster.clone() });
    }
    let (of, at, wanted) = (directory.to_owned(), cluster.clone(), serves.to_vec());
    let options = StoreOptions { sizes: env.sizes().clone(), ..StoreOptions::default() };
    let store = env.blocking(move || beam_migrate::open(&of, &at, &wanted, &options)).await?;
    fill_store(env, backup, serves, store, report).await
}

/// As [`fill`], for an empty store that is open.
pub(crate) async fn fill_store(
    env: &Env,
    backup: &Path,
    serves: &[Served],
    store: Store,
    mut report: impl FnMut(u64, u64),
) -> Result<Filled, FillError> {
    let (base, whole, _) = check(backup)?;
    let all = base.pieces.iter().map(|piece| piece.bytes).sum();
    let (mut done, mut facts) = (0, 0);
    if !base.catalog.has_only_default() {
        let (store, catalog) = (store.clone(), base.catalog);
        env.blocking(move || store.put_catalog(catalog)).await?;
    }
    for record in base.pieces {
        let (from, read) = (base_in(backup), record.clone());
        let piece = env.blocking(move || base::read(&from, &read)).await;
        let file = base_in(backup).join(&record.file);
        let piece = piece.map_err(|why| FillError::Damaged { file, why })?;
        let (store, serves) = (store.of(record.database), serves.to_vec());
        facts += env.blocking(move || put(&store, &serves, piece)).await?;
        done += record.bytes;
        report(done, all);
    }
    let finish = move || {
        base.oldest
            .iter()
            .try_for_each(|(database, oldest)| store.of(*database).put_oldest(*oldest))?;
        let lacks_history = base.without_log && detach_from_log(&store, whole.at.index)?;
        StoreTarget(store)
            .finish_copy(whole.at, if lacks_history { whole.at.index } else { whole.oldest })
    };
    env.blocking(finish).await?;
    Ok(Filled { at: whole.at, facts })
}

/// Writes the part of a piece that the view holds. Returns the number of live facts of its subject
/// space.
fn put(store: &Store, serves: &[Served], piece: Piece) -> Result<u64, StorageError> {
    let held = |space: Space, point: Point| {
        serves.iter().any(|s| s.space == space && s.range.contains(point))
    };
    match piece {
        Piece::Checkpoint(pieces) => store.put_checkpoint(&pieces).map(|()| 0),
        Piece::Terms(mut terms) => {
            terms.retain(|(id, _)| held(Space::Term, id.point()));
            store.ingest(std::iter::empty(), &terms).map(|()| 0)
        }
        Piece::Facts(facts) => {
            let mut live = 0;
            let mut orders_of = |(fact, _, deleted): &FactVersion| {
                let spaces =
                    [Space::Subject, Space::Object].map(|space| held(space, fact.point(space)));
                live += u64::from(spaces[0] && deleted.is_none());
                match spaces {
                    [true, true] => &Order::ALL,
                    [true, false] => orders(Space::Subject),
                    [false, true] => orders(Space::Object),
                    [false, false] => &[],
                }
            };
            let placed: Vec<_> =
                facts.iter().map(|version| (orders_of(version), version)).collect();
            store.ingest(placed.into_iter(), &[])?;
            Ok(live)
        }
    }
}
