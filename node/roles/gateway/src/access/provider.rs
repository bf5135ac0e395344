//! An identity provider: its keys, which are fetched in the background, and where the page signs
//! in.
//!
//! The provider may be in the datacenter that is lost. So a request with a known key never waits
//! for it, and the last keys are kept for a day, also in a file for the next start.

use super::jwt::{Jwt, Keys};
use crate::http::problem::Problem;
use crate::tokens::{self, check_provider_url};
use beam_web::Web;
use beam_wire::Code;
use beam_wire::env::files::{self, Writers};
use beam_wire::env::{Env, Task};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io::{self};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// How soon a key that the provider has withdrawn is refused.
const FETCH_EVERY: Duration = Duration::from_secs(300);
/// The pause after a failure, and between two looks at a file of keys.
const RETRY_EVERY: Duration = Duration::from_secs(5);
/// How often tokens with unknown keys can make a gateway ask the provider.
const ASK_EVERY: Duration = Duration::from_secs(60);
const FETCH_WITHIN: Duration = Duration::from_secs(5);
const KEPT_FOR: Duration = Duration::from_secs(86_400);
const DOCUMENT_BYTES_MAX: usize = 1 << 20;

/// Where the keys of an issuer come from.
#[derive(Clone, PartialEq, Eq)]
pub struct Source {
    pub issuer: String,
    /// Without a file, the discovery document of the issuer names them.
    pub file: Option<PathBuf>,
}

/// Follows the keys of an issuer while this exists.
pub struct Provider {
    pub source: Source,
    env: Env,
    state: watch::Receiver<State>,
    wanted: Arc<Notify>,
    asked: Mutex<Asked>,
    _following: Task,
}

#[derive(Default)]
struct State {
    attempts: u64,
    known: Option<Arc<ProviderMetadata>>,
}

/// The last time that a request has needed newer keys.
#[derive(Default)]
struct Asked {
    at: Option<Instant>,
    after_attempts: u64,
}

struct ProviderMetadata {
    documents: Documents,
    keys: Keys,
}

/// What the provider has published.
#[derive(Clone, Serialize, Deserialize)]
struct Documents {
    /// In Unix time.
    fetched: Duration,
    /// Null if the keys are from a file.
    discovery: Value,
    keys: Value,
}

/// Where a browser signs in.
pub struct Endpoints {
    pub authorization: url::Url,
    pub token: url::Url,
}

impl Provider {
    /// `directory` keeps the keys for the next start.
    pub fn start(env: &Env, source: Source, directory: &Path) -> Provider {
        let name =
            format!("issuer-{}.json", &blake3::hash(source.issuer.as_bytes()).to_hex()[..32]);
        let copy = source.file.is_none().then(|| directory.join(name));
        let (sender, state) = watch::channel(State::default());
        let wanted = Arc::new(Notify::new());
        let follower = Follower { env: env.clone(), source: source.clone(), copy, state: sender };
        let _following = env.tasks().serve("http.issuer", follower.run(wanted.clone()));
        Provider { source, env: env.clone(), state, wanted, asked: Mutex::default(), _following }
    }

    /// Whether one of the provider's keys has signed a token. Fails if its keys are unknown.
    pub async fn has_signed(&self, jwt: &Jwt<'_>) -> Result<bool, Problem> {
        match self.known() {
            Some(known) if known.keys.verify(jwt) => return Ok(true),
            Some(known) if known.keys.has_key_of(jwt) => return Ok(false),
            _ => self.ask_again().await,
        }
        self.known().map(|known| known.keys.verify(jwt)).ok_or_else(|| {
            let detail = format!(
                "the gateway has no keys of the issuer {}: see its log",
                self.source.issuer
            );
            Problem::of_code(Code::Unavailable, detail)
        })
    }

    /// Returns the endpoints of the provider, or none while it has not named them.
    pub fn endpoints(&self) -> Option<Endpoints> {
        let known = self.known()?;
        let url = |name: &str| check_provider_url(known.documents.discovery[name].as_str()?).ok();
        Some(Endpoints {
            authorization: url("authorization_endpoint")?,
            token: url("token_endpoint")?,
        })
    }

    fn known(&self) -> Option<Arc<ProviderMetadata>> {
        let known = self.state.borrow().known.clone();
        known
            .filter(|known| self.env.unix_time() < known.documents.fetched.saturating_add(KEPT_FOR))
    }

    /// Waits for newer keys, unless the provider was asked for them a short while ago.
    async fn ask_again(&self) {
        let mut state = self.state.clone();
        let after_attempts = {
            let mut asked = self.asked.lock().unwrap_or_else(PoisonError::into_inner);
            let (now, attempts) = (self.env.now(), state.borrow().attempts);
            if attempts > 0 && asked.at.is_none_or(|at| now >= at + ASK_EVERY) {
                *asked = Asked { at: Some(now), after_attempts: attempts };
                self.wanted.notify_one();
            }
            asked.after_attempts
        };
        // An attempt has a time limit, and the follower lives as long as this provider.
        drop(state.wait_for(|state| state.attempts > after_attempts).await);
    }
}

struct Follower {
    env: Env,
    source: Source,
    copy: Option<PathBuf>,
    state: watch::Sender<State>,
}

impl Follower {
    async fn run(self, wanted: Arc<Notify>) {
        self.restore().await;
        let mut was_failing = false;
        loop {
            let fetched = self.env.timeout(FETCH_WITHIN, self.fetch()).await;
            let known = fetched
                .unwrap_or_else(|_| Err("it does not answer".to_owned()))
                .and_then(ProviderMetadata::of);
            match &known {
                Ok(known) => self.save(&known.documents).await,
                Err(_) if was_failing => {}
                Err(why) => tracing::warn!(
                    "cannot get the keys of the issuer {}: {why}. Its last keys, if any, hold for \
                     a day",
                    self.source.issuer
                ),
            }
            was_failing = known.is_err();
            self.state.send_modify(|state| {
                state.attempts += 1;
                state.known = known.ok().or(state.known.take());
            });

            let pause =
                if was_failing || self.source.file.is_some() { RETRY_EVERY } else { FETCH_EVERY };
            tokio::select! { biased;
                () = wanted.notified() => {}
                () = self.env.sleep(pause) => {}
            }
        }
    }

    async fn fetch(&self) -> Result<Documents, String> {
        let fetched = self.env.unix_time();
        if let Some(file) = self.source.file.clone() {
            let keys = self.env.blocking(move || tokens::read_keys(&file)).await?;
            return Ok(Documents { fetched, discovery: Value::Null, keys });
        }

        let issuer = &self.source.issuer;
        let web = self.env.blocking(Web::unrestricted).await.map_err(|error| error.to_string())?;
        let discovery = get(
            &web,
            &format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')),
        )
        .await?;
        if discovery["issuer"] != *issuer {
            return Err(format!(
                "it calls itself {:.300}, and --issuer must be exactly that",
                discovery["issuer"].to_string()
            ));
        }
        let keys = get(
            &web,
            discovery["jwks_uri"].as_str().ok_or("its discovery document has no `jwks_uri`")?,
        )
        .await?;
        Ok(Documents { fetched, discovery, keys })
    }

    /// Begins with the keys of the last run.
    async fn restore(&self) {
        let Some(copy) = self.copy.clone() else { return };
        let known = match self.env.blocking(move || std::fs::read(copy)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return,
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice(&bytes)
                .map_err(|error| error.to_string())
                .and_then(ProviderMetadata::of),
        };
        match known {
            Ok(known) => self.state.send_modify(|state| state.known = Some(known)),
            Err(why) => tracing::warn!(
                "the kept keys of the issuer {} are ignored: {why}",
                self.source.issuer
            ),
        }
    }

    async fn save(&self, documents: &Documents) {
        let Some(copy) = self.copy.clone() else { return };
        let documents = documents.clone();
        if let Err(error) = self.env.blocking(move || documents.write(&copy)).await {
            tracing::warn!(
                "the keys of the issuer {} are not kept for the next start: {error}",
                self.source.issuer
            );
        }
    }
}

impl ProviderMetadata {
    fn of(documents: Documents) -> Result<Arc<ProviderMetadata>, String> {
        Ok(Arc::new(ProviderMetadata { keys: Keys::of(&documents.keys)?, documents }))
    }
}

impl Documents {
    fn write(&self, file: &Path) -> io::Result<()> {
        std::fs::create_dir_all(files::directory_of(file))?;
        files::replace(file, &serde_json::to_vec(self)?, files::PRIVATE, Writers::Several)
    }
}

async fn get(web: &Web, url: &str) -> Result<Value, String> {
    let failed = |why: &dyn std::fmt::Display| format!("{url:.300}: {why}");
    check_provider_url(url).map_err(|why| failed(&why))?;
    let response = web.json(url).await.map_err(|error| failed(&error))?;
    read_document(response).await.map_err(|why| failed(&why))
}

/// The JSON of a provider's response.
pub async fn read_document(mut response: beam_web::Response) -> Result<Value, String> {
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| error.to_string())? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > DOCUMENT_BYTES_MAX {
            return Err(format!("it has more than {DOCUMENT_BYTES_MAX} bytes"));
        }
    }
    serde_json::from_slice(&bytes).map_err(|error| format!("it is not JSON ({error})"))
}
