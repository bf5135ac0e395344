//! The users of identity providers. Each gets the rights of the first token that matches their JWT,
//! and limits of their own.

use super::account::Account;
use super::caller::Caller;
use super::in_use::InUse;
use super::jwt::Jwt;
use super::provider::Provider;
use super::refusal;
use crate::http::problem::Problem;
use crate::pipeline::key::fingerprint;
use crate::tokens::Issuer;
use beam_wire::Name;
use beam_wire::env::Env;
use std::sync::Arc;

/// The claims that may name a user for people, best first.
const NAME_CLAIMS: [&str; 5] = ["preferred_username", "email", "upn", "username", "sub"];
/// So much of that name is shown in the history.
const NAME_CHARACTERS_MAX: usize = 24;

/// A token that stands for the JWTs of an issuer.
pub struct Listed {
    pub issuer: Issuer,
    pub provider: Arc<Provider>,
    pub rights: Caller,
}

/// Who has signed in.
pub struct User {
    /// The hash of the issuer and the subject. Unlike a name, it is never reassigned.
    pub id: u128,
    pub issuer: String,
    pub subject: String,
    /// For people.
    pub name: String,
    /// The token whose rights they have.
    pub token: Option<Name>,
}

/// What each user uses now.
#[derive(Default)]
pub struct Users(InUse<u128, Account>);

impl Users {
    /// The caller who presents a JWT.
    pub async fn identify(
        &self,
        env: &Env,
        listed: &[Listed],
        jwt: &Jwt<'_>,
    ) -> Result<Caller, Problem> {
        jwt.check_kind().map_err(Problem::unauthenticated)?;
        jwt.check_time(env.unix_time()).map_err(Problem::unauthenticated)?;
        let subject = jwt
            .text("sub")
            .ok_or_else(|| Problem::unauthenticated("the JWT has no subject (`sub`)"))?;
        let Listed { issuer, rights, .. } = find(listed, jwt).await?;

        let id = fingerprint([issuer.url.as_str(), subject]);
        let name = NAME_CLAIMS.iter().find_map(|claim| jwt.text(claim)).unwrap_or(subject);
        let token = rights.token.clone();
        let user = User {
            id,
            issuer: issuer.url.clone(),
            subject: subject.into(),
            name: name.into(),
            token,
        };
        Ok(rights.for_user(short_name(name, id), user, self.0.get(id, Account::default)))
    }
}

/// The first token that matches a JWT of its issuer.
async fn find<'l>(listed: &'l [Listed], jwt: &Jwt<'_>) -> Result<&'l Listed, Problem> {
    let of_issuer = Vec::from_iter(
        listed.iter().filter(|own| jwt.text("iss") == Some(own.issuer.url.as_str())),
    );
    let for_audience =
        Vec::from_iter(of_issuer.iter().copied().filter(|own| jwt.is_for(&own.issuer)));
    let may_match = |own: &&Listed| {
        own.issuer.claims.iter().all(|claim| jwt.has(claim) || jwt.withholds(claim))
    };
    let matching = for_audience.iter().copied().find(may_match);

    // The signature is checked before any answer shows which claims would match.
    let Some(nearest) = matching.or(for_audience.first().or(of_issuer.first()).copied()) else {
        return Err(refusal::of_issuer(jwt, listed));
    };
    if !nearest.provider.has_signed(jwt).await? {
        return Err(Problem::unauthenticated(
            "the JWT is not signed by a key of its issuer. If that key is new, retry in a minute",
        ));
    }

    let matching = matching.ok_or_else(|| match for_audience[..] {
        [] => refusal::of_audience(jwt, &of_issuer),
        _ => refusal::of_claims(jwt, &for_audience),
    })?;
    // With the rights of a later token, graphs would be missing from answers, and nobody would know
    // why.
    match matching.issuer.claims.iter().find(|claim| jwt.withholds(claim)) {
        Some(claim) => Err(refusal::of_withheld(jwt, claim)),
        None => Ok(matching),
    }
}

/// A name that fits the history and the api nodes, such as `ada-lovelace-5f0c9a31d2e47b68`.
fn short_name(name: &str, id: u128) -> Name {
    let local_part = name.split('@').next().unwrap_or_default().to_ascii_lowercase();
    let words =
        local_part.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let joined: String =
        words.collect::<Vec<_>>().join("-").chars().take(NAME_CHARACTERS_MAX).collect();
    let readable = if joined.is_empty() { "user" } else { joined.trim_end_matches('-') };
    Name::new(format!("{readable}-{:016x}", id >> 64))
        .expect("it has only letters, digits and inner hyphens")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_user_gets_a_valid_name() {
        let long = "abcdefghijklmnopqrstuvw xyz".repeat(9);
        let table = [
            ("Ada.Lovelace@example.org", "ada-lovelace"),
            ("-auth0|42-", "auth0-42"),
            ("李", "user"),
            (&long, "abcdefghijklmnopqrstuvw"),
        ];
        for (name, expected) in table {
            assert_eq!(
                short_name(name, 0xab << 64).as_str(),
                format!("{expected}-00000000000000ab")
            );
        }
    }
}
