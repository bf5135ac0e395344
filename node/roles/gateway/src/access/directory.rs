//! All callers that a gateway knows, from its file of tokens. The file is read again each second.

use super::caller::{Caller, Limits};
use super::provider::{Provider, Source};
use super::users::Listed;
use crate::tokens::{self, Credential, Token, TokensError};
use beam_wire::env::Env;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;

/// How soon a change of the tokens holds.
const READ_EVERY: Duration = Duration::from_secs(1);

/// Where the tokens of a gateway are.
#[derive(Clone)]
pub struct TokenOptions {
    /// The file of tokens.
    pub file: PathBuf,
    /// Whether the file may be missing until the first token is created.
    pub is_optional: bool,
    /// Whether everybody reads all graphs, unless the file has an anonymous token.
    pub is_public: bool,
    /// Whether `/email` and `/phone_number` match if a JWT does not say that they are verified.
    pub trusts_contacts: bool,
    /// The directory that keeps the keys of identity providers for the next start.
    pub state: PathBuf,
}

/// The callers of one reading of the file.
#[derive(Default)]
pub struct Directory {
    /// See [`TokenOptions::trusts_contacts`].
    pub trusts_contacts: bool,
    callers: HashMap<Credential, Arc<Caller>>,
    /// In the order of the file.
    pub issuers: Vec<Listed>,
    /// The JWTs that were verified since the file was read, so each is verified at most once a
    /// second.
    verified: Mutex<HashMap<Credential, Arc<Caller>>>,
}

impl Directory {
    pub fn get(&self, credential: &Credential) -> Option<Arc<Caller>> {
        let verified = || {
            self.verified.lock().unwrap_or_else(PoisonError::into_inner).get(credential).cloned()
        };
        self.callers.get(credential).cloned().or_else(verified)
    }

    pub fn remember(&self, jwt: Credential, caller: Arc<Caller>) {
        self.verified.lock().unwrap_or_else(PoisonError::into_inner).insert(jwt, caller);
    }
}

/// Reads the file of tokens.
pub struct Reader {
    env: Env,
    options: TokenOptions,
    limits: Limits,
    last: Arc<Directory>,
}

impl Reader {
    /// Reads the file for the first time.
    pub fn open(
        env: &Env,
        options: TokenOptions,
        limits: Limits,
    ) -> Result<(Reader, Arc<Directory>), TokensError> {
        let read = tokens::read(&options.file);
        let mut reader = Reader { env: env.clone(), options, limits, last: Arc::default() };
        let directory = reader.accept(read)?;
        Ok((reader, directory))
    }

    /// Publishes each reading, and none while the file is unusable.
    pub async fn follow(mut self, directory: watch::Sender<Option<Arc<Directory>>>) {
        let mut failures = 0_u64;
        loop {
            self.env.sleep(READ_EVERY).await;
            let file = self.options.file.clone();
            let read = self.env.blocking(move || tokens::read(&file)).await;
            let read = self.accept(read);
            failures = if read.is_ok() { 0 } else { failures + 1 };
            match read {
                Ok(read) => drop(directory.send_replace(Some(read))),
                // The first time, a copy may be under way.
                Err(error) if failures == 2 => {
                    tracing::error!("all tokens are refused: {error}");
                    directory.send_replace(None);
                }
                Err(_) => {}
            }
        }
    }

    fn accept(
        &mut self,
        read: Result<Vec<Token>, TokensError>,
    ) -> Result<Arc<Directory>, TokensError> {
        let options = &mut self.options;
        options.is_optional &= matches!(read, Err(TokensError::Missing(_)));
        let mut tokens = if options.is_optional { Vec::new() } else { read? };
        // Revoking an anonymous token that names some graphs must not publish all of them.
        options.is_public &= !tokens.iter().any(|token| token.credential == Credential::Anonymous);
        tokens.retain(|token| *token != Token::nothing_is_public());
        tokens.extend(options.is_public.then(Token::public));

        let mut directory =
            Directory { trusts_contacts: self.options.trusts_contacts, ..Directory::default() };
        for token in tokens {
            let credential = token.credential.clone();
            // Requests that are running go on counting.
            let account = self.last.callers.get(&credential).map(|caller| caller.account.clone());
            let caller = Caller::of(token, self.limits, account.unwrap_or_default());
            if let Credential::Issuer(issuer) = credential {
                let provider = self.provider(&issuer, &directory);
                directory.issuers.push(Listed { issuer, provider, rights: caller });
            } else {
                directory.callers.insert(credential, Arc::new(caller));
            }
        }
        self.last = Arc::new(directory);
        Ok(self.last.clone())
    }

    /// All tokens of one issuer share its keys, which outlast a reading of the file.
    fn provider(&self, issuer: &tokens::Issuer, new: &Directory) -> Arc<Provider> {
        let file = issuer.jwks.as_deref().map(|keys| tokens::beside(&self.options.file, keys));
        let source = Source { issuer: issuer.url.clone(), file };
        let mut known = self.last.issuers.iter().chain(&new.issuers).map(|listed| &listed.provider);
        match known.find(|provider| provider.source == source) {
            Some(provider) => provider.clone(),
            None => Arc::new(Provider::start(&self.env, source, &self.options.state)),
        }
    }
}
