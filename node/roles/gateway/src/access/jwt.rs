//! Signed JSON Web Tokens (RFC 7519), and the keys that verify them (RFC 7517).
//!
//! A token chooses among the keys of its issuer, and nothing else: keys and URLs in its header are
//! ignored, and its algorithm must fit the type of the key.

use crate::tokens::{Claim, Issuer};
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde::Deserialize;
use serde_json::Value;
use std::time::Duration;

/// How far the clocks of an issuer and a gateway may differ.
const SLACK_SECONDS: f64 = 60.0;

/// Claims whose value is a list of words in one string.
const SCOPES: [&str; 2] = ["/scope", "/scp"];

/// Claims of which another, with `_verified` after their name, says whether the issuer has checked
/// them.
const VERIFIABLE: [&str; 2] = ["/email", "/phone_number"];

/// A message shows so much of a claim.
const SHOWN_CHARACTERS_MAX: usize = 300;

/// A token whose signature has not been checked.
pub struct Jwt<'t> {
    header: Header,
    claims: Value,
    signed: &'t [u8],
    signature: &'t str,
    /// An address or a number counts although the token does not say whether it is verified.
    pub trusts_contacts: bool,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that a reader must understand.
    crit: Option<Value>,
}

impl<'t> Jwt<'t> {
    /// Parses a JWT. Returns none if the text has another form.
    pub fn parse(text: &'t [u8]) -> Option<Jwt<'t>> {
        let parts: Vec<_> = text.splitn(4, |byte| *byte == b'.').collect();
        let [header, claims, signature] = parts[..] else { return None };
        let decode = |part: &[u8]| BASE64_URL_SAFE_NO_PAD.decode(part).ok();
        Some(Jwt {
            header: serde_json::from_slice(&decode(header)?).ok()?,
            claims: serde_json::from_slice(&decode(claims)?).ok()?,
            signed: &text[..header.len() + 1 + claims.len()],
            signature: str::from_utf8(signature).ok()?,
            trusts_contacts: false,
        })
    }

    /// A claim that is a string, unless it is empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.claims.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    pub fn is_for(&self, issuer: &Issuer) -> bool {
        self.values(&format!("/{}", issuer.audience_claim()))
            .iter()
            .any(|value| *value == *issuer.audience)
    }

    /// The value at a pointer, for messages.
    pub fn show(&self, pointer: &str) -> String {
        let Some(value) = self.claims.pointer(pointer) else { return "nothing".into() };
        let text = value.to_string();
        let rest = if text.chars().count() > SHOWN_CHARACTERS_MAX { "…" } else { "" };
        let doubt = if self.is_unverified(pointer) {
            ", which does not count until it is verified"
        } else {
            ""
        };
        format!("{text:.SHOWN_CHARACTERS_MAX$}{rest}{doubt}")
    }

    /// Whether the user may have merely typed in the address or the number at this pointer.
    fn is_unverified(&self, pointer: &str) -> bool {
        // Cognito writes the Boolean as a string.
        let is_true = |value: &Value| *value == true || value == "true";
        let said = || self.claims.pointer(&format!("{pointer}_verified"));
        VERIFIABLE.contains(&pointer) && !said().map_or(self.trusts_contacts, is_true)
    }

    /// Whether the issuer has a value for this claim, and has left it out, as Entra ID does with
    /// more than 200 groups.
    pub fn withholds(&self, claim: &Claim) -> bool {
        let is_elsewhere = self.claims["_claim_names"].pointer(&claim.pointer).is_some();
        let has_groups = claim.pointer == "/groups" && self.claims["hasgroups"] == true;
        (is_elsewhere || has_groups) && self.claims.pointer(&claim.pointer).is_none()
    }

    pub fn has(&self, claim: &Claim) -> bool {
        if self.is_unverified(&claim.pointer) {
            return false;
        }
        let is_scope = SCOPES.contains(&claim.pointer.as_str());
        self.values(&claim.pointer).iter().any(|value| match value {
            Value::String(words) if is_scope => words.split(' ').any(|word| word == claim.value),
            Value::String(text) => *text == claim.value,
            Value::Bool(_) | Value::Number(_) => {
                claim.value.parse::<Value>().is_ok_and(|wanted| wanted == *value)
            }
            _ => false,
        })
    }

    /// The members of a list, or a single value.
    fn values(&self, pointer: &str) -> &[Value] {
        match self.claims.pointer(pointer) {
            Some(Value::Array(values)) => values,
            Some(value) => std::slice::from_ref(value),
            None => &[],
        }
    }

    /// Fails with the reason, unless the token is valid at this Unix time.
    pub fn check_time(&self, now: Duration) -> Result<(), &'static str> {
        let now = now.as_secs_f64();
        let expires = self.claims["exp"].as_f64().ok_or("the JWT has no expiry (`exp`)")?;
        if now >= expires + SLACK_SECONDS {
            return Err("the JWT has expired. Sign in again");
        }
        let has_begun =
            |begins: &Value| begins.as_f64().is_some_and(|begins| now >= begins - SLACK_SECONDS);
        if !self.claims.get("nbf").is_none_or(has_begun) {
            return Err("the JWT is not valid yet (`nbf`). Check the clocks of its issuer and of \
                        the gateway");
        }
        Ok(())
    }

    /// Fails with the reason, unless it is a bearer token that a key could verify.
    pub fn check_kind(&self) -> Result<(), &'static str> {
        if self.header.crit.is_some() {
            return Err("the JWT has a critical extension (`crit`), and none is supported");
        }
        if self.claims.get("events").is_some() {
            return Err("the JWT reports an event, such as a logout, and is no access token");
        }
        if self.claims.get("cnf").is_some() {
            return Err("the JWT is bound to a key (`cnf`), and only bearer tokens are supported");
        }
        let unsupported = "the JWT is not signed with RSA, ECDSA or Ed25519";
        self.algorithm().map(drop).ok_or(unsupported)
    }

    /// Returns the algorithm of the header, if a public key can verify it.
    fn algorithm(&self) -> Option<Algorithm> {
        let algorithm = match self.header.alg.as_str() {
            // RFC 9864 has given it this name.
            "Ed25519" => Algorithm::EdDSA,
            name => name.parse().ok()?,
        };
        (algorithm.family() != AlgorithmFamily::Hmac).then_some(algorithm)
    }
}

/// The public keys of an issuer.
pub struct Keys(Vec<Key>);

struct Key {
    id: Option<String>,
    /// The only algorithm that it is for.
    algorithm: Option<String>,
    material: DecodingKey,
}

impl Keys {
    /// Reads a JWK set. Keys of other types, and those for encryption, are skipped.
    pub fn of(set: &Value) -> Result<Keys, &'static str> {
        let listed =
            set["keys"].as_array().ok_or("it is no JWK set, because it has no list `keys`")?;
        Ok(Keys(listed.iter().filter_map(Key::of).collect()))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn verify(&self, jwt: &Jwt<'_>) -> bool {
        let is_named =
            |key: &&Key| jwt.header.kid.is_none() || key.id.is_none() || key.id == jwt.header.kid;
        self.0.iter().filter(is_named).any(|key| key.verifies(jwt))
    }

    /// Whether the token names one of the keys. Asking the issuer for newer ones would then not
    /// help it.
    pub fn has_key_of(&self, jwt: &Jwt<'_>) -> bool {
        jwt.header.kid.is_some() && self.0.iter().any(|key| key.id == jwt.header.kid)
    }
}

impl Key {
    fn of(jwk: &Value) -> Option<Key> {
        let text = |name: &str| jwk[name].as_str();
        let bytes =
            |name: &str| BASE64_URL_SAFE_NO_PAD.decode(text(name)?.trim_end_matches('=')).ok();
        // Some issuers put a zero before a number whose first bit is set.
        let number = |name: &str| {
            Some(Vec::from_iter(bytes(name)?.into_iter().skip_while(|byte| *byte == 0)))
        };
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }

        let material = match text("kty")? {
            "RSA" => DecodingKey::from_rsa_raw_components(&number("n")?, &number("e")?),
            // The uncompressed form of SEC 1.
            "EC" => DecodingKey::from_ec_der(&[vec![4], bytes("x")?, bytes("y")?].concat()),
            "OKP" if text("crv")? == "Ed25519" => DecodingKey::from_ed_der(&bytes("x")?),
            _ => return None,
        };
        Some(Key {
            id: text("kid").map(str::to_owned),
            algorithm: text("alg").map(str::to_owned),
            material,
        })
    }

    fn verifies(&self, jwt: &Jwt<'_>) -> bool {
        if self.algorithm.as_ref().is_some_and(|only| *only != jwt.header.alg) {
            return false;
        }
        let Some(algorithm) = jwt.algorithm() else { return false };
        // The library refuses a key of another type or curve.
        let verdict =
            jsonwebtoken::crypto::verify(jwt.signature, jwt.signed, &self.material, algorithm);
        matches!(verdict, Ok(true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
    use serde_json::json;

    fn pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    fn jwk(seed: u8) -> Value {
        json!({
            "kty": "OKP",
            "crv": "Ed25519",
            "kid": "a",
            "x": BASE64_URL_SAFE_NO_PAD.encode(pair(seed).public_key()),
        })
    }

    fn token(header: &Value, claims: &Value, seed: u8) -> Vec<u8> {
        let signed =
            [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(pair(seed).sign(signed.as_bytes())))
            .into()
    }

    #[test]
    fn only_a_key_of_the_issuer_verifies_and_only_with_its_algorithm() {
        let keys = Keys::of(&json!({ "keys": [{ "kty": "oct", "k": "AA" }, jwk(1)] })).unwrap();
        let table = [
            (json!({ "alg": "EdDSA", "kid": "a" }), 1, true),
            (json!({ "alg": "EdDSA" }), 1, true),
            (json!({ "alg": "EdDSA", "kid": "b" }), 1, false),
            (json!({ "alg": "EdDSA", "kid": "a", "jwk": jwk(2) }), 2, false),
            (json!({ "alg": "EdDSA", "kid": "a", "crit": ["b64"] }), 1, false),
            (json!({ "alg": "ES256", "kid": "a" }), 1, false),
            (json!({ "alg": "HS256", "kid": "a" }), 1, false),
            (json!({ "alg": "none" }), 1, false),
        ];
        for (header, seed, is_valid) in table {
            let text = token(&header, &json!({}), seed);
            let jwt = Jwt::parse(&text).unwrap();
            assert_eq!(jwt.check_kind().is_ok() && keys.verify(&jwt), is_valid, "{header}");
        }
    }

    #[test]
    fn a_token_must_expire_and_clocks_may_differ_by_a_minute() {
        let table = [
            (json!({ "exp": 941 }), true),
            (json!({ "exp": 940 }), false),
            (json!({ "exp": "2000" }), false),
            (json!({}), false),
            (json!([]), false),
            (json!({ "exp": 2000.5, "nbf": 1060 }), true),
            (json!({ "exp": 2000, "nbf": 1061 }), false),
            (json!({ "exp": 2000, "nbf": "0" }), false),
        ];
        for (claims, is_valid) in table {
            let text = token(&json!({ "alg": "EdDSA" }), &claims, 1);
            assert_eq!(
                Jwt::parse(&text).unwrap().check_time(Duration::from_secs(1000)).is_ok(),
                is_valid,
                "{claims}"
            );
        }
    }

    #[test]
    fn a_claim_is_a_value_or_a_member_of_a_list() {
        let claims = json!({
            "groups": ["a", "b c"],
            "realm": { "role": "x y" },
            "scope": "read write",
            "https://e.org/ok": true,
        });
        let text = token(&json!({ "alg": "EdDSA" }), &claims, 1);
        let has = |claim: &str| Jwt::parse(&text).unwrap().has(&claim.parse().unwrap());
        for claim in [
            "/groups=a",
            "/groups=b c",
            "/realm/role=x y",
            "/scope=write",
            "/https:~1~1e.org~1ok=true",
        ] {
            assert!(has(claim), "{claim}");
        }
        for claim in ["/groups=b", "/realm/role=x", "/scope=writ", "/missing=null", "/realm=x y"] {
            assert!(!has(claim), "{claim}");
        }
    }
}
