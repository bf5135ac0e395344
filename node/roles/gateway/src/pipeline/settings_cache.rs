//! What a gateway remembers of its databases, so that most requests take one call.

use crate::pipeline::age::StandbyAge;
use crate::pipeline::key::fingerprint;
use beam_client::{Client, ClientError, Place, Settings};
use beam_wire::message::log::LogIdentity;
use beam_wire::{DatabaseName, Position, Version};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// The databases whose settings are kept. Those of another one cost a call.
const SETTINGS_MAX: usize = 64;

/// The identity of the log, and the settings that were read last.
#[derive(Default)]
pub struct SettingsCache {
    pub age: StandbyAge,
    log: Mutex<Option<LogIdentity>>,
    /// One for each name, the newest last.
    settings: Mutex<VecDeque<KnownSettings>>,
}

/// A name and a version identify a database, so a later database of that name never gets these
/// settings.
struct KnownSettings {
    database: String,
    version: Version,
    settings: Arc<Settings>,
}

/// A version of one database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct State {
    pub version: Version,
    pub origin: Origin,
}

/// Tells apart the databases that have versions with the same numbers: those of one cluster, and
/// those of another log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin(pub u64);

impl Origin {
    /// For `default` it is the identity of the log alone, which all releases put into their ETags.
    fn of(log: LogIdentity, client: &Client) -> Origin {
        let name = client.database_name();
        let is_default = name == DatabaseName::default().as_str();
        Origin(if is_default { log.0 } else { log.0 ^ fingerprint([name]) as u64 })
    }
}

impl SettingsCache {
    /// What a position means now for a read.
    pub async fn resolve(&self, client: &Client, position: Position) -> Result<State, ClientError> {
        // Boxed, so that it does not enlarge the future of every request.
        Ok(self.state_of(client, Box::pin(client.version_to_read(position)).await?))
    }

    /// The latest version as a quorum confirms it. A write or its outcome must not depend on
    /// clocks.
    pub async fn confirmed(&self, client: &Client) -> Result<State, ClientError> {
        Ok(self.state_of(client, Box::pin(client.version_of(Position::Latest)).await?))
    }

    fn state_of(&self, client: &Client, Place { version, log, .. }: Place) -> State {
        let log = log.unwrap_or(LogIdentity(0));
        *self.log.lock().unwrap_or_else(PoisonError::into_inner) = Some(log);
        State { version, origin: Origin::of(log, client) }
    }

    /// The origin by the log that was last asked for. That suffices to label a result: an outdated
    /// label matches nothing, because labels are only compared with what [`SettingsCache::resolve`]
    /// returns. `position` is one at which the database exists.
    pub async fn origin(&self, client: &Client, position: Position) -> Result<Origin, ClientError> {
        let known = *self.log.lock().unwrap_or_else(PoisonError::into_inner);
        match known {
            Some(log) => Ok(Origin::of(log, client)),
            None => Ok(self.resolve(client, position).await?.origin),
        }
    }

    /// The settings of the client's database that were read last, at any version.
    pub fn last_settings(&self, client: &Client) -> Option<Arc<Settings>> {
        let all = self.settings.lock().unwrap_or_else(PoisonError::into_inner);
        all.iter()
            .find(|known| known.database == client.database_name())
            .map(|known| known.settings.clone())
    }

    /// The settings of the client's database at a version.
    pub async fn settings(
        &self,
        client: &Client,
        at: Version,
    ) -> Result<Arc<Settings>, ClientError> {
        let name = client.database_name();
        let all = || self.settings.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) =
            all().iter().find(|known| known.version == at && known.database == name)
        {
            return Ok(known.settings.clone());
        }

        let settings = Arc::new(Box::pin(client.settings(Position::Exact(at))).await?);
        let mut all = all();
        all.retain(|known| known.database != name);
        if all.len() == SETTINGS_MAX {
            all.pop_front();
        }
        all.push_back(KnownSettings {
            database: name.to_owned(),
            version: at,
            settings: settings.clone(),
        });
        Ok(settings)
    }
}
