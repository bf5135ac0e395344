//! `applied.json`: the databases that `beam backup apply` has finished, each with the place in the
//! successor's log that it had reached.
//!
//! Repeating a step would undo what was written since. A step counts only while the successor has
//! that place, so it is done again after a restore, and at another cluster.

use anyhow::{Context, Result};
use beam_client::{Client, ClientError, DatabaseName, Place, Position};
use beam_disk::private;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub const FILE: &str = "applied.json";

/// The content of the file.
pub struct Applied {
    path: PathBuf,
    places: BTreeMap<DatabaseName, Place>,
}

impl Applied {
    pub fn read(directory: &Path) -> Result<Applied> {
        let path = directory.join(FILE);
        let invalid =
            || format!("cannot read {}: delete it to apply all databases again", path.display());
        let places = match path.exists() {
            true => serde_json::from_str(&beam_wire::env::text::read_text(&path)?)
                .with_context(invalid)?,
            false => BTreeMap::new(),
        };
        Ok(Applied { path, places })
    }

    /// Whether the cluster still has the step of this database.
    pub async fn has(&self, client: &Client, name: &DatabaseName) -> Result<bool> {
        let Some(place) = self.places.get(name) else { return Ok(false) };
        if client.version_of(Position::Latest).await?.version < place.version {
            return Ok(false);
        }
        match client.resume_session(*place).query_all("ASK {}").await {
            Err(ClientError::EpochChanged { .. }) => Ok(false),
            answer => Ok(answer.map(|_| true)?),
        }
    }

    /// Notes that the step of a database has just ended.
    pub async fn add(&mut self, client: &Client, name: &DatabaseName) -> Result<()> {
        let session = client.session_from(client.version_of(Position::Latest).await?.version);
        session.query_all("ASK {}").await?;
        self.places.extend(session.place().map(|place| (name.clone(), place)));
        self.save()
    }

    pub fn save(&self) -> Result<()> {
        let text = serde_json::to_vec_pretty(&self.places)?;
        private::write(&self.path, &text)
            .with_context(|| format!("cannot write {}", self.path.display()))
    }
}
