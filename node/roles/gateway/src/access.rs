//! Who makes a request: the holder of a token, the user of an identity provider, or an anonymous
//! visitor.

mod account;
mod caller;
mod directory;
mod in_use;
pub(crate) mod jwt;
mod provider;
mod refusal;
mod users;
mod visitors;

pub(crate) use account::{Account, Amount, Charge};
pub use caller::Limits;
pub(crate) use caller::{Caller, Holder};
pub use directory::TokenOptions;
pub(crate) use in_use::InUse;
pub(crate) use provider::{Endpoints, read_document};
pub(crate) use visitors::RUNNING_MAX;

use crate::http::problem::Problem;
use crate::tokens::{Credential, Issuer, SECRET_PREFIX, TokensError, check_provider_url};
use base64::prelude::{BASE64_STANDARD, Engine};
use beam_wire::env::{Env, Task};
use beam_wire::{Code, DatabaseName};
use directory::{Directory, Reader};
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue};
use jwt::Jwt;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use users::Users;
use visitors::Visitors;

/// What a request shows of its sender.
#[derive(Clone)]
pub(crate) struct Sender {
    authorization: Option<HeaderValue>,
    certificate: Option<Credential>,
    pub address: IpAddr,
}

impl Sender {
    pub fn new(headers: &HeaderMap, certificate: Option<&Credential>, address: IpAddr) -> Sender {
        Sender {
            authorization: headers.get(AUTHORIZATION).cloned(),
            certificate: certificate.cloned(),
            address,
        }
    }
}

/// Knows all callers.
pub(crate) enum Access {
    Open(Arc<Caller>),
    Tokens(Box<Guard>),
}

/// Admits the callers of a file of tokens.
pub(crate) struct Guard {
    env: Env,
    /// The directory of tokens; none while the file is unusable: it may revoke a token, so all are
    /// refused.
    directory: watch::Receiver<Option<Arc<Directory>>>,
    users: Users,
    visitors: Visitors,
    _reading: Task,
}

impl Access {
    /// Follows a file of tokens. Without one, every request may do everything.
    pub fn start(
        env: &Env,
        tokens: Option<TokenOptions>,
        limits: Limits,
    ) -> Result<Access, TokensError> {
        let Some(options) = tokens else {
            return Ok(Access::Open(Arc::new(Caller::unrestricted(limits))));
        };
        let (reader, first) = Reader::open(env, options, limits)?;
        let (sender, directory) = watch::channel(Some(first));
        let _reading = env.tasks().serve("http.tokens", reader.follow(sender));
        let (users, visitors) = Default::default();
        Ok(Access::Tokens(Box::new(Guard {
            env: env.clone(),
            directory,
            users,
            visitors,
            _reading,
        })))
    }

    pub fn has_tokens(&self) -> bool {
        matches!(self, Access::Tokens(_))
    }

    /// Fails while all requests are refused.
    pub fn check(&self) -> Result<(), Problem> {
        match self {
            Access::Tokens(guard) => guard.directory().map(drop),
            Access::Open(_) => Ok(()),
        }
    }

    /// Whether a request has no credential, and is served nevertheless. Any page may send such a
    /// request, and read its response.
    pub fn is_public(&self, sender: &Sender) -> bool {
        let Access::Tokens(guard) = self else { return false };
        let has_credential = sender.authorization.is_some() || sender.certificate.is_some();
        !has_credential
            && guard
                .directory()
                .is_ok_and(|directory| directory.get(&Credential::Anonymous).is_some())
    }

    /// The first issuer at which a browser can sign in.
    pub fn sign_in(&self) -> Option<(Issuer, Endpoints)> {
        let Access::Tokens(guard) = self else { return None };
        let directory = guard.directory().ok()?;
        let first = directory.issuers.iter().find(|listed| listed.issuer.jwks.is_none())?;
        Some((first.issuer.clone(), first.provider.endpoints()?))
    }

    /// The URLs of the issuers from which a client can get a JWT, in the order of the file.
    pub fn issuers(&self) -> Result<Vec<String>, Problem> {
        let Access::Tokens(guard) = self else { return Ok(Vec::new()) };
        let mut urls = Vec::new();
        for listed in &guard.directory()?.issuers {
            if check_provider_url(&listed.issuer.url).is_ok() && !urls.contains(&listed.issuer.url)
            {
                urls.push(listed.issuer.url.clone());
            }
        }
        Ok(urls)
    }

    /// The caller with the token in the headers, or else with the certificate. An anonymous caller
    /// waits for its turn here.
    pub async fn identify(&self, sender: &Sender) -> Result<Arc<Caller>, Problem> {
        let guard = match self {
            Access::Open(caller) => return Ok(caller.clone()),
            Access::Tokens(guard) => guard,
        };
        match guard.holder(sender).await? {
            Some(caller) => Ok(caller),
            None => Box::pin(guard.visitor(sender.address)).await,
        }
    }

    /// Fails if the sender of a running request would no longer get the rights with which that has
    /// begun.
    pub async fn confirm(
        &self,
        sender: &Sender,
        first: &Caller,
        database: Option<&DatabaseName>,
    ) -> Result<(), Problem> {
        let Access::Tokens(guard) = self else { return Ok(()) };
        let caller = match guard.holder(sender).await? {
            Some(caller) => caller,
            None => guard.anonymous()?,
        };
        if caller.has_rights_of(first, database) {
            return Ok(());
        }
        Err(Problem::denied(format!("the rights of {first} have changed")))
    }
}

impl Guard {
    fn directory(&self) -> Result<Arc<Directory>, Problem> {
        let unusable = || {
            Problem::of_code(Code::Unavailable, "the gateway cannot read its tokens: see its log")
        };
        self.directory.borrow().clone().ok_or_else(unusable)
    }

    /// Returns the holder of the sender's credential, or none if the sender shows no credential.
    async fn holder(&self, sender: &Sender) -> Result<Option<Arc<Caller>>, Problem> {
        let directory = self.directory()?;
        let revoked = || unknown("the client certificate is unknown or revoked");
        match (&sender.authorization, &sender.certificate) {
            (Some(authorization), _) => {
                self.bearer(&directory, authorization.to_str().unwrap_or_default()).await.map(Some)
            }
            (None, Some(certificate)) => directory.get(certificate).ok_or_else(revoked).map(Some),
            (None, None) => Ok(None),
        }
    }

    async fn bearer(
        &self,
        directory: &Directory,
        authorization: &str,
    ) -> Result<Arc<Caller>, Problem> {
        let refused = || unknown("the token is unknown or revoked");
        let secret = secret_in(authorization).ok_or_else(refused)?;
        let credential = Credential::of_secret(&secret);
        if let Some(caller) = directory.get(&credential) {
            return Ok(caller);
        }

        let may_be_foreign =
            !directory.issuers.is_empty() && !secret.starts_with(SECRET_PREFIX.as_bytes());
        let mut jwt = Jwt::parse(&secret)
            .ok_or_else(|| if may_be_foreign { refusal::of_opaque_token() } else { refused() })?;
        jwt.trusts_contacts = directory.trusts_contacts;
        let caller =
            Arc::new(Box::pin(self.users.identify(&self.env, &directory.issuers, &jwt)).await?);
        directory.remember(credential, caller.clone());
        Ok(caller)
    }

    fn anonymous(&self) -> Result<Arc<Caller>, Problem> {
        let needed = || unknown("a token is needed, in the header `Authorization: Bearer TOKEN`");
        self.directory()?.get(&Credential::Anonymous).ok_or_else(needed)
    }

    async fn visitor(&self, address: IpAddr) -> Result<Arc<Caller>, Problem> {
        let limits = self.anonymous()?.limits;
        let visit = self.visitors.enter(&self.env, address, &limits).await?;
        // The token may have been revoked during the wait.
        Ok(Arc::new(self.anonymous()?.for_visit(visit)))
    }
}

fn unknown(why: &str) -> Problem {
    Problem::unauthenticated(format!("{why}. An operator makes one with `beam token create`"))
}

/// A bearer token, or the password of any user: many clients know only that. GraphDB's clients have
/// a scheme of their own.
fn secret_in(authorization: &str) -> Option<Vec<u8>> {
    let (scheme, value) = authorization.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("basic") {
        let pair = BASE64_STANDARD.decode(value.trim()).ok()?;
        return pair.splitn(2, |byte| *byte == b':').nth(1).map(<[u8]>::to_vec);
    }
    ["bearer", "gdb"]
        .iter()
        .any(|known| scheme.eq_ignore_ascii_case(known))
        .then(|| value.trim().into())
}
