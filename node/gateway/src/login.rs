//! How the web page signs in at an identity provider: by authorization code with PKCE, as a public client.
//!
//! The page does all of that by itself. The gateway only tells it where, and never has a secret of the provider.

use crate::access::Access;
use crate::http::body::{Response, json};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const SCOPE: &str = "openid profile email";

/// The page as a client of the provider.
#[derive(Clone)]
pub struct Login {
    /// Its client id.
    pub client: String,
    /// Further parameters of the authorization request, such as another `scope`.
    pub parameters: Vec<(String, String)>,
}

impl Login {
    /// The origin from which the page gets its JWT.
    pub(super) fn origin(&self, access: &Access) -> Option<String> {
        access.sign_in().map(|(_, endpoints)| endpoints.token.origin().ascii_serialization())
    }

    fn describe(&self, access: &Access) -> Option<Value> {
        let (issuer, endpoints) = access.sign_in()?;
        let mut parameters = BTreeMap::from([("scope", SCOPE)]);
        parameters.extend(self.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        Some(json!({
            "issuer": issuer.url,
            "audience": issuer.audience,
            "client": self.client,
            "parameters": parameters,
            "authorization_endpoint": endpoints.authorization.as_str(),
            "token_endpoint": endpoints.token.as_str(),
        }))
    }
}

/// Answers `/api/login`, which needs no token. The document is null if the page cannot sign in at a provider.
pub(super) fn respond(login: Option<&Login>, access: &Access) -> Response {
    json(&login.and_then(|login| login.describe(access)).unwrap_or_default())
}
