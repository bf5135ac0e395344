//! Creates a database with the settings that the configuration of another store asks for.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_client::{Client, ClientError, LanguageTags, Ruleset};
use beam_wire::{Code, DatabaseName, Version};

/// What Beam takes from a configuration of Fuseki, RDF4J or GraphDB.
#[derive(Debug, PartialEq, Eq)]
pub struct Configuration {
    pub ruleset: Ruleset,
    pub is_union: bool,
    pub language_tags: LanguageTags,
    pub title: Option<String>,
}

/// All three stores return `en-GB`.
impl Default for Configuration {
    fn default() -> Configuration {
        Configuration {
            ruleset: Ruleset::None,
            is_union: false,
            language_tags: LanguageTags::Usual,
            title: None,
        }
    }
}

impl Configuration {
    /// Returns the version that has all settings.
    pub async fn create(
        &self,
        exchange: &Exchange<'_>,
        name: &DatabaseName,
    ) -> Result<Version, Problem> {
        let client = exchange.client()?.database(name.as_str());
        let created = client.create_database(name.as_str()).await?;
        self.set_on_new(&client, created).await.map_err(|error| {
            let detail = format!(
                "the database `{name}` was created, but may lack its settings ({error}): drop it, \
                 and create it again"
            );
            Problem::of_code(Code::OutcomeUnknown, detail)
        })
    }

    async fn set_on_new(
        &self,
        client: &Client,
        mut version: Version,
    ) -> Result<Version, ClientError> {
        if self.language_tags != LanguageTags::default() {
            version = client.set_language_tags(self.language_tags).await?;
        }
        if self.ruleset != Ruleset::None {
            version = client.set_ruleset(self.ruleset).await?;
        }
        if self.is_union {
            version = client.set_union_default_graph(true).await?;
        }
        if self.title.is_some() {
            version = client.set_title(self.title.as_deref()).await?;
        }
        Ok(version)
    }
}

/// The refusal of an option that would change answers or rights.
pub fn unsupported(asked: &str, remedy: &str) -> Problem {
    let detail = format!(
        "the configuration asks for `{asked:.200}`, which Beam does not have. Nothing was \
         changed: {remedy}"
    );
    Problem::of_code(Code::Unsupported, detail)
}
