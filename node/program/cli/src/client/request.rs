//! What commands ask of a [`Database`](super::Database), and what they learn of an update.

use anyhow::{Context, Result};
use beam_client::{After, Effect, GraphSet, Statement, Version};
use beam_engine::SourceText;
use beam_wire::time::When;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A query or an update as its author wrote it, and as it is sent.
pub struct Sparql<'a> {
    pub written: &'a SourceText<'a>,
    pub statement: Statement,
}

/// The version that a request reads.
#[derive(Clone)]
pub struct At {
    pub when: When,
    /// How the user has spelled it. Without a text, the token of a gateway may name an age.
    pub text: Option<String>,
    /// The greatest age of a recent version.
    pub max_age: Option<Duration>,
}

impl At {
    /// Reads the value of `--at`.
    pub fn parse(text: Option<&str>) -> Result<At> {
        let when = text.map_or(Ok(When::Latest), str::parse).context("--at")?;
        Ok(At { when, text: text.map(str::to_owned), max_age: None })
    }

    pub fn latest() -> At {
        At { when: When::Latest, text: Some("latest".into()), max_age: None }
    }

    pub fn recent() -> At {
        At { when: When::Recent, text: Some("recent".into()), max_age: None }
    }

    pub fn version(version: Version) -> At {
        At {
            when: When::Index(Some(version.epoch), version.index),
            text: Some(version.to_string()),
            max_age: None,
        }
    }

    /// Whether it names one version, and leaves the database no choice.
    pub fn is_fixed(&self) -> bool {
        !matches!(self.when, When::Latest | When::Recent)
    }
}

/// Is called as soon as an update has committed, before a wait for its backup.
pub type OnCommit<'a> = &'a dyn Fn(&Updated);

/// What an update did.
pub struct Updated {
    pub version: Version,
    /// How often it was tried. A gateway does not say that.
    pub attempts: Option<u32>,
    /// The effect of the update; none if its facts were not counted.
    pub effect: Option<Effect>,
    pub notice: Option<Notice>,
}

/// Why an update may not have done what was meant.
#[derive(Deserialize, Serialize)]
pub struct Notice {
    pub code: String,
    pub message: String,
}

/// A part of the change feed.
pub struct Feed {
    pub after: After,
    /// How the user has spelled that place.
    pub after_text: String,
    /// The graphs of the feed; none for all graphs with data.
    pub graphs: Option<GraphSet>,
    /// Whether it waits for further changes.
    pub follows: bool,
}
