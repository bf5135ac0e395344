//! How the web page signs in at an identity provider: by authorization code with PKCE.
//!
//! As a public client, the page does all of that by itself, and the gateway only tells it where. If
//! the provider demands a secret, the page gets its tokens through the [`relay`].

pub(crate) mod relay;

use crate::access::Access;
use crate::gateway::Gateway;
use crate::http::body::{Response, json};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The scopes that the page always asks for.
const SCOPES: [&str; 3] = ["openid", "profile", "email"];

/// The page as a client of the provider.
#[derive(Clone)]
pub struct Login {
    /// The client id of the page.
    pub client: String,
    /// The file with its client secret. It is read for each request, so that the secret can be
    /// replaced.
    pub secret: Option<PathBuf>,
    /// Further parameters of the authorization request, such as another `scope`.
    pub parameters: Vec<(String, String)>,
}

impl Login {
    /// The origin from which the page gets its JWT.
    pub(super) fn origin(&self, access: &Access) -> Option<String> {
        access.sign_in().map(|(_, endpoints)| endpoints.token.origin().ascii_serialization())
    }

    fn describe(&self, gateway: &Gateway) -> Option<Value> {
        let (issuer, endpoints) = gateway.access.sign_in()?;
        let further =
            gateway.scopes.iter().map(String::as_str).filter(|scope| !SCOPES.contains(scope));
        let scope = Vec::from_iter(SCOPES.into_iter().chain(further)).join(" ");
        let mut parameters = BTreeMap::from([("scope", scope.as_str())]);
        parameters
            .extend(self.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())));

        // With some providers, the ID token is the only JWT. Its audience is the client.
        let takes_id_token = issuer.audience == self.client && issuer.audience_claim.is_none();
        Some(json!({
            "issuer": issuer.url,
            "audience": issuer.audience,
            "client": self.client,
            "parameters": parameters,
            "authorization_endpoint": endpoints.authorization.as_str(),
            "token_endpoint": if self.secret.is_some() {
                "api/login/token"
            } else {
                endpoints.token.as_str()
            },
            "jwt": if takes_id_token { "id_token" } else { "access_token" },
        }))
    }
}

/// Answers `/api/login`, which needs no token. The document is null if the page cannot sign in at a
/// provider.
pub(super) fn respond(gateway: &Gateway) -> Response {
    json(&gateway.login.as_ref().and_then(|login| login.describe(gateway)).unwrap_or_default())
}

/// The client secret in a file.
pub fn read_secret(file: &Path) -> Result<String, String> {
    let failed = |why: &dyn std::fmt::Display| {
        format!("cannot use the client secret in {}: {why}", file.display())
    };
    let text = beam_wire::env::text::read_text(file).map_err(|error| failed(&error))?;
    match Vec::from_iter(text.trim().lines())[..] {
        [secret] => Ok(secret.to_owned()),
        _ => Err(failed(&"the file must have the secret alone, in one line")),
    }
}
