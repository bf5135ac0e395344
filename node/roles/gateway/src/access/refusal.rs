//! Why no token matches a JWT: the claim that it has, the one that is expected, and the remedy.

use super::jwt::Jwt;
use super::users::Listed;
use crate::http::problem::Problem;
use crate::tokens::Claim;
use serde_json::Value;
use std::collections::BTreeMap;

/// A message names so many expected values of a claim.
const EXPECTED_MAX: usize = 8;

/// Neither a token nor a JWT, at a gateway that has an issuer.
pub fn of_opaque_token() -> Problem {
    Problem::unauthenticated(
        "the token is neither a secret of `beam token create` nor a signed JWT. If an identity \
         provider has issued it, ask that for an access token with Beam's audience, or send the \
         ID token",
    )
}

pub fn of_issuer(jwt: &Jwt<'_>, listed: &[Listed]) -> Problem {
    let found =
        differences(jwt, listed.iter().map(|own| ("/iss".to_owned(), own.issuer.url.as_str())));
    let found = if listed.is_empty() {
        format!("/iss has {}, and the gateway has no issuer", jwt.show("/iss"))
    } else {
        found
    };
    Problem::unauthenticated(format!(
        "the issuer of the JWT is not listed: {found}. An operator adds it with `beam token \
         create --issuer`"
    ))
}

pub fn of_audience(jwt: &Jwt<'_>, tokens: &[&Listed]) -> Problem {
    let expected = tokens
        .iter()
        .map(|own| (format!("/{}", own.issuer.audience_claim()), own.issuer.audience.as_str()));
    let found = differences(jwt, expected);
    let by_client = match ["azp", "client_id"].into_iter().find(|claim| jwt.text(claim).is_some()) {
        Some(claim) => {
            // A client may choose its own id, and an operator may paste this command into a shell.
            let is_plain =
                |id: &str| id.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:/".contains(c));
            let client = if jwt.text(claim).is_some_and(is_plain) {
                jwt.show(&format!("/{claim}"))
            } else {
                "CLIENT_ID".into()
            };
            format!(
                ", or accepts all JWTs of that client with `beam token create --audience {client} \
                 --audience-claim {claim}`"
            )
        }
        None => String::new(),
    };
    Problem::unauthenticated(format!(
        "{} is for another audience: {found}. An operator lets the provider add that audience (in \
         Keycloak, by an audience mapper){by_client}",
        whose(jwt)
    ))
}

pub fn of_claims(jwt: &Jwt<'_>, tokens: &[&Listed]) -> Problem {
    let lacking = tokens.iter().flat_map(|own| &own.issuer.claims).filter(|claim| !jwt.has(claim));
    let found =
        differences(jwt, lacking.map(|claim| (claim.pointer.clone(), claim.value.as_str())));
    Problem::unauthenticated(format!(
        "{} gives no rights here, because no token matches its claims: {found}. Ask an operator",
        whose(jwt)
    ))
}

pub fn of_withheld(jwt: &Jwt<'_>, Claim { pointer, value }: &Claim) -> Problem {
    Problem::unauthenticated(format!(
        "the rights of {} are unknown: {pointer} is expected to have {}, and the provider has \
         left that claim out (`_claim_names` or `hasgroups`), as Entra ID does with more than 200 \
         groups. An operator matches /roles instead, or lets the provider send only the groups of \
         this application",
        whose(jwt),
        Value::from(value.as_str())
    ))
}

fn whose(jwt: &Jwt<'_>) -> String {
    format!(
        "the JWT of {:.200} at {}",
        jwt.text("sub").unwrap_or_default(),
        jwt.text("iss").unwrap_or_default()
    )
}

/// For each pointer, what the JWT has there, and the values of which one is expected.
fn differences<'a>(jwt: &Jwt<'_>, expected: impl Iterator<Item = (String, &'a str)>) -> String {
    let mut by_pointer: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (pointer, value) in expected {
        let (values, value) =
            (by_pointer.entry(pointer).or_default(), Value::from(value).to_string());
        if !values.contains(&value) {
            values.push(value);
        }
    }

    let describe = |(pointer, mut values): (String, Vec<String>)| {
        if values.len() > EXPECTED_MAX {
            let others = values.split_off(EXPECTED_MAX - 1).len();
            values.push(format!("one of {others} others"));
        }
        format!("{pointer} has {}, and {} is expected", jwt.show(&pointer), values.join(" or "))
    };
    Vec::from_iter(by_pointer.into_iter().map(describe)).join("; ")
}
