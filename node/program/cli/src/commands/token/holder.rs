//! Who gets the rights of a new token: the holder of a secret or a certificate, everybody, or the
//! users of an identity provider.

use crate::process::threads::runtime;
use anyhow::{Context, Result, anyhow, ensure};
use beam_gateway::tls::certificates;
use beam_gateway::tokens::{self, Claim, Credential, Issuer};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use clap::builder::NonEmptyStringValueParser;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Without any of these options, the token gets a secret.
#[derive(clap::Args)]
pub struct Holder {
    /// Accept this client certificate, in PEM
    #[arg(long, value_name = "FILE", group = "holder")]
    certificate: Option<PathBuf>,
    /// Give these rights to everybody who sends no token. They only read the present
    #[arg(long, group = "holder")]
    pub anonymous: bool,
    /// Accept the JWTs of this OpenID Connect provider, written exactly as their `iss`
    #[arg(long, value_name = "URL", group = "holder", requires = "audience")]
    issuer: Option<String>,
    /// Only JWTs for this audience (`aud`)
    #[arg(long, requires = "issuer", value_parser = NonEmptyStringValueParser::new())]
    audience: Option<String>,
    /// The claim that has the audience, for a provider that names only the client; by default aud
    #[arg(
        long,
        requires = "issuer",
        value_name = "CLAIM",
        value_parser = ["aud", "azp", "client_id"]
    )]
    audience_claim: Option<String>,
    /// Only JWTs with this value at a JSON pointer, alone or in a list, such as /groups=editors;
    /// may be repeated
    #[arg(long, requires = "issuer", value_name = "POINTER=VALUE")]
    claim: Vec<Claim>,
    /// Give these rights to every account of the issuer, instead of those with a --claim
    #[arg(long, requires = "issuer", conflicts_with = "claim")]
    all_accounts: bool,
    /// Take the issuer's keys from this JWK set instead of asking it; relative to the file of
    /// tokens
    #[arg(long, requires = "issuer", value_name = "FILE")]
    jwks: Option<PathBuf>,
}

impl Holder {
    /// The credential for a file of tokens, and its secret if it has one.
    pub fn credential(self, file: &Path) -> Result<(Credential, Option<String>)> {
        let Holder {
            certificate,
            anonymous,
            issuer,
            audience,
            audience_claim,
            claim: claims,
            all_accounts,
            jwks,
        } = self;
        let credential = if anonymous {
            Credential::Anonymous
        } else if let Some(certificate) = certificate {
            Credential::of_certificate(&certificates(&certificate)?[0])
        } else if let Some((url, audience)) = issuer.zip(audience) {
            let audience_claim = audience_claim.filter(|claim| claim != "aud");
            let issuer = checked(Issuer { url, audience, audience_claim, claims, jwks }, file)?;
            ensure!(
                all_accounts || !issuer.claims.is_empty(),
                "every account of that provider would get these rights: choose some with --claim, \
                 or add --all-accounts"
            );
            let names_client = issuer.claims.iter().any(|claim| claim.pointer == "/azp");
            ensure!(
                all_accounts || names_client || issuer.audience != "account",
                "Keycloak gives the audience `account` to the tokens of all its clients: add an \
                 audience mapper for Beam, or name one client with --claim /azp=ID"
            );
            Credential::Issuer(issuer)
        } else {
            let env = async { anyhow::Ok(Env::real(Arc::new(Resolver::new(&[])?))) };
            let secret = tokens::new_secret(&runtime()?.block_on(env)?);
            return Ok((Credential::of_secret(secret.as_bytes()), Some(secret)));
        };
        Ok((credential, None))
    }
}

fn checked(issuer: Issuer, file: &Path) -> Result<Issuer> {
    if let Some(keys) = &issuer.jwks {
        tokens::read_keys(&tokens::beside(file, keys))
            .map_err(|why| anyhow!(why))
            .context("--jwks")?;
        return Ok(issuer);
    }
    let url =
        tokens::check_provider_url(&issuer.url).map_err(|why| anyhow!(why)).context("--issuer")?;
    let is_plain =
        url.query().or(url.fragment()).is_none() && !url.path().contains("/.well-known/");
    ensure!(
        is_plain,
        "--issuer: write the provider's `issuer`, without parameters and without /.well-known"
    );
    Ok(issuer)
}

/// For the list of tokens.
pub fn describe(credential: &Credential) -> String {
    match credential {
        Credential::SecretHash(_) => "secret".into(),
        Credential::CertificateHash(_) => "certificate".into(),
        Credential::Anonymous => "anonymous".into(),
        Credential::Issuer(Issuer { url, audience, audience_claim, claims, .. }) => {
            let claims =
                claims.iter().map(|Claim { pointer, value }| format!("\n{pointer}={value}"));
            let place =
                audience_claim.as_ref().map(|claim| format!(" in {claim}")).unwrap_or_default();
            format!("JWT of {url}\nfor {audience}{place}{}", claims.collect::<String>())
        }
    }
}
