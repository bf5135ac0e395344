//! Patches from another server: the change feed of a Beam, the patch log of an RDF Delta, or a
//! single file.
//!
//! A response is downloaded whole before it is read, so one that breaks off is never taken for a
//! short patch. No redirect is followed, and only the place in a link is used, so the token reaches
//! only the server that the user has named.

use super::follow::{AtEnd, Batch, Next};
use super::invalid::broken;
use crate::Temporary;
use anyhow::{Context, Result, anyhow, bail, ensure};
use beam_client::DEFAULT_GRAPH;
use beam_rdf::read::patch::{Links, MEDIA_TYPE, PatchReader};
use beam_web::TlsFault;
use beam_wire::env::Env;
use reqwest::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_TYPE, HeaderMap, LINK};
use reqwest::{Certificate, Client, Response, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{Read, Seek, Write};
use std::time::Duration;
use tempfile::SpooledTempFile;
use url::Url;

/// A server that sends nothing for this long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(120);
/// A larger response goes to a temporary file.
const RESPONSE_MEMORY_BYTES: usize = 8 << 20;
/// What is read of the body of an error.
const PROBLEM_BYTES_MAX: u64 = 16 << 10;

/// How long a feed is to wait for a change before it returns an empty page.
const WAIT_SECONDS: &str = "20";

/// Where a patch log has its patches, below its URL. RDF Delta's server has the first path, and its
/// documentation the second.
const LOG_PATHS: [&str; 2] = ["", "patch/"];
/// A patch log may skip versions. So many after a missing one are tried. A follower does that at
/// every so many polls.
const GAP_MAX: u64 = 8;
const POLLS_FOR_GAP: u64 = 40;

/// The description of all logs of a server.
const LOG_LIST_BYTES_MAX: u64 = 4 << 20;

/// A server with patches.
pub struct Server {
    http: Client,
    /// The URL of the server, which may have a user and a password.
    url: Url,
    token: Option<String>,
}

/// A complete response.
struct Download {
    status: StatusCode,
    headers: HeaderMap,
    body: SpooledTempFile,
}

impl Server {
    /// With `authorities`, no other certificates are trusted.
    pub fn new(
        url: Url,
        token: Option<String>,
        authorities: Option<&[Certificate]>,
    ) -> Result<Server> {
        let http = beam_web::client(|builder| beam_web::for_server(builder, &url, authorities));
        Ok(Server { http: http.context("cannot set up TLS")?, url, token })
    }

    /// The name of the source: its URL without a password, and without the place at which to begin.
    pub fn name(&self) -> String {
        let mut url = public(&without_after(&self.url));
        url.set_path(self.url.path().trim_end_matches('/'));
        url.into()
    }

    /// Whether its URL is that of a change feed.
    pub fn is_feed(&self) -> bool {
        self.url.path().trim_end_matches('/').ends_with("/changes")
    }

    /// Whether its URL is that of one file.
    pub fn is_file(&self) -> bool {
        self.url
            .path()
            .rsplit('/')
            .next()
            .is_some_and(|name| name.contains(".rdfp") || name.contains(".patch"))
    }

    /// The reader of that file.
    pub async fn file(&self, env: &Env) -> Result<PatchReader> {
        let body = self.get(env, &self.url).await?.successful(&self.url)?;
        Ok(PatchReader::new(body, public(&self.url).as_str())?)
    }

    /// Whether RDF Delta says that the log of its URL exists, and has no patch. Any other server
    /// says nothing.
    async fn is_empty_log(&self, env: &Env) -> bool {
        let Some((base, name)) = self.url.path().trim_end_matches('/').rsplit_once('/') else {
            return false;
        };
        let mut url = self.url.clone();
        url.set_path(&format!("{base}/$/rpc"));
        url.set_query(None);

        let asking = async {
            let call = json!({ "operation": "list_log_info", "arg": {} }).to_string();
            let request =
                self.http.post(url.clone()).header(CONTENT_TYPE, "application/json").body(call);
            let request = self.token.iter().fold(request, reqwest::RequestBuilder::bearer_auth);
            let body = Download::of(env, receive(env, &url, request.send()).await?)
                .await?
                .successful(&url)?;
            anyhow::Ok(serde_json::from_reader::<_, Value>(body.take(LOG_LIST_BYTES_MAX))?)
        };
        let logs = asking
            .await
            .inspect_err(|error| tracing::debug!("the server lists no patch logs: {error:#}"))
            .unwrap_or_default();
        logs["array"].as_array().is_some_and(|logs| {
            logs.iter().any(|log| log["name"] == name && log["max_version"] == 0)
        })
    }

    async fn get(&self, env: &Env, url: &Url) -> Result<Download> {
        Download::of(env, self.send(env, url).await?).await
    }

    /// The head of a response.
    async fn send(&self, env: &Env, url: &Url) -> Result<Response> {
        // The reader of patches recognizes the coding by itself.
        let request = self
            .http
            .get(url.clone())
            .header(ACCEPT, MEDIA_TYPE)
            .header(ACCEPT_ENCODING, "zstd, gzip");
        let request = self.token.iter().fold(request, reqwest::RequestBuilder::bearer_auth);
        receive(env, url, request.send()).await
    }
}

fn temporary(why: String) -> anyhow::Error {
    Temporary(why).into()
}

/// Waits for the next part of a response.
async fn receive<T>(
    env: &Env,
    url: &Url,
    part: impl Future<Output = reqwest::Result<T>>,
) -> Result<T> {
    let silent =
        |_| temporary(format!("{} has sent nothing for {} s", public(url), SILENCE_MAX.as_secs()));
    env.timeout(SILENCE_MAX, part).await.map_err(silent)?.map_err(|error| {
        let fault = TlsFault::of(&error);
        let (name, cause) = (public(url), anyhow!(error).root_cause().to_string());
        if fault == Some(TlsFault::Untrusted) {
            return anyhow!(
                "the certificate of {name} is not trusted: {cause}. Name its authority with \
                 --source-tls-ca"
            );
        }
        temporary(format!("cannot read {name}: {cause}"))
    })
}

impl Download {
    async fn of(env: &Env, mut response: Response) -> Result<Download> {
        let url = response.url().clone();
        let mut body = SpooledTempFile::new(RESPONSE_MEMORY_BYTES);
        while let Some(chunk) = receive(env, &url, response.chunk()).await? {
            body.write_all(&chunk)
                .context("cannot keep the download: set TMPDIR to a directory with room for it")?;
        }
        body.rewind()?;
        Ok(Download { status: response.status(), headers: response.headers().clone(), body })
    }

    /// The target of the link to the next page.
    fn next_link(&self) -> Option<&str> {
        let lines = self.headers.get_all(LINK).into_iter().filter_map(|line| line.to_str().ok());
        let mut links =
            lines.flat_map(|line| line.split('<')).filter_map(|link| link.split_once('>'));
        links
            .find(|(_, parameters)| parameters.replace('"', "").contains("rel=next"))
            .map(|(target, _)| target)
    }

    /// The body, unless the server has reported an error.
    fn successful(self, url: &Url) -> Result<SpooledTempFile> {
        let Download { status, body, .. } = self;
        if status.is_success() {
            return Ok(body);
        }
        let problem: Value =
            serde_json::from_reader(body.take(PROBLEM_BYTES_MAX)).unwrap_or_default();
        let detail =
            problem["detail"].as_str().map(|detail| format!(": {detail}")).unwrap_or_default();
        let why = format!("{} answered {status}{detail}", public(url));
        match status {
            StatusCode::UNAUTHORIZED => {
                bail!("{why}. Give the token of the source in BEAM_SOURCE_TOKEN")
            }
            StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT => Err(temporary(why)),
            _ if status.is_server_error() => Err(temporary(why)),
            _ if status.is_redirection() => {
                bail!("{why}. No redirect is followed: give the server's own URL")
            }
            _ => bail!(why),
        }
    }
}

/// The place after which a URL asks for patches.
fn after_in(url: &Url) -> Option<String> {
    url.query_pairs().find(|(name, _)| name == "after").map(|(_, value)| value.into_owned())
}

/// A URL without the place at which to begin.
pub fn without_after(url: &Url) -> Url {
    let mut without = url.clone();
    without.set_query(None);
    for (name, value) in url.query_pairs().filter(|(name, _)| name != "after") {
        without.query_pairs_mut().append_pair(&name, &value);
    }
    without
}

/// A URL without its user and password.
fn public(url: &Url) -> Url {
    let mut url = url.clone();
    // Both fail only for a URL without a host, which has neither.
    let _ = (url.set_username(""), url.set_password(None));
    url
}

/// The change feed of another Beam.
pub struct Feed {
    pub server: Server,
    pub at_end: AtEnd,
}

/// A place in a feed.
#[derive(Serialize, Deserialize)]
pub struct FeedCursor {
    after: String,
    selection: Selection,
}

/// The facts that a feed has. A place says nothing about any others.
#[derive(Serialize, Deserialize)]
struct Selection {
    database: String,
    /// A hash of the graphs that the URL names, because a position must be short.
    graphs: String,
}

impl Selection {
    fn of(url: &Url) -> Selection {
        let database = match Vec::from_iter(url.path().trim_end_matches('/').rsplit('/'))[..] {
            [_, name, "db", ..] => name,
            _ => "default",
        };
        let graphs = url.query_pairs().filter_map(|(name, value)| match (&*name, &*value) {
            ("graph", "default") => Some(DEFAULT_GRAPH.to_owned()),
            ("graph", iri) => Some(iri.to_owned()),
            ("default", switch) if !switch.eq_ignore_ascii_case("false") => {
                Some(DEFAULT_GRAPH.to_owned())
            }
            _ => None,
        });
        let graphs = Vec::from_iter(BTreeSet::from_iter(graphs)).join(" ");
        Selection {
            database: database.to_owned(),
            graphs: blake3::hash(graphs.as_bytes()).to_hex()[..16].to_owned(),
        }
    }

    fn check(&self, stored: &Selection) -> Result<()> {
        let advice = "give the URL that it had before, or choose another --name";
        let (own, other) = (&self.database, &stored.database);
        ensure!(
            own == other,
            "the position of this source is in the database `{other}`, and not in `{own}`: \
             {advice}"
        );
        ensure!(
            self.graphs == stored.graphs,
            "the position of this source is for other graphs: {advice}"
        );
        Ok(())
    }
}

impl Feed {
    /// Adds one page to an empty batch. Without a position, the feed begins with all facts, unless
    /// the URL names a place.
    pub async fn read(&self, env: &Env, at: Option<FeedCursor>, mut batch: Batch) -> Result<Batch> {
        let selection = Selection::of(&self.server.url);
        at.iter().try_for_each(|at| selection.check(&at.selection))?;
        let after = at.as_ref().map(|at| at.after.clone()).or(after_in(&self.server.url));
        let mut url = without_after(&self.server.url);
        url.query_pairs_mut().append_pair("after", after.as_deref().unwrap_or("start"));
        if self.at_end == AtEnd::Wait && !url.query_pairs().any(|(name, _)| name == "wait") {
            url.query_pairs_mut().append_pair("wait", WAIT_SECONDS);
        }

        let download = self.server.get(env, &url).await?;
        let next = download.next_link().and_then(|next| after_in(&url.join(next).ok()?));
        let header = |name| download.headers.get(name);
        let is_latest = header("beam-version") == header("beam-latest");
        let body = download.successful(&url)?;
        let name = public(&url).to_string();
        let next = next.with_context(|| {
            format!("{name} has no link to a next page, so it is no change feed of Beam")
        })?;

        let patch = format!("the page {name}");
        let read = move || {
            let page =
                PatchReader::new(body, &name).map(|page| page.with_checks(batch.checks.clone()));
            (page.and_then(|mut page| page.read_rest(&mut batch.changes)), batch)
        };
        let (read, mut batch) = env.blocking(read).await;
        read?;
        if at.is_none_or(|at| at.after != next) {
            batch.patches += 1;
            batch.end_at(&FeedCursor { after: next, selection }, patch);
        }
        Ok(Batch { next: if is_latest { Next::Nothing } else { Next::More }, ..batch })
    }
}

/// The patch log of an RDF Delta.
pub struct Log {
    server: Server,
    at_end: AtEnd,
    /// The one of [`LOG_PATHS`] that has had a patch.
    path: Option<&'static str>,
    polls: u64,
}

/// A patch of a log.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    version: u64,
    /// The `H id` of the patch.
    id: Option<String>,
}

impl Log {
    pub fn new(server: Server, at_end: AtEnd) -> Log {
        Log { server, at_end, path: None, polls: 0 }
    }

    /// Adds the patches after a position to a batch. Without a position, the log begins with
    /// version 1, unless the URL names another version to begin after.
    pub async fn read(&mut self, env: &Env, at: Option<Entry>, mut batch: Batch) -> Result<Batch> {
        let after = after_in(&self.server.url).map_or(Ok(0), |after| after.parse());
        let version =
            after.context("`after` in the URL of a patch log must be a version, such as 4711")?;
        let mut at = at.unwrap_or(Entry { version, id: None });

        while !batch.is_full() {
            let found = match self.next_after(env, &at).await {
                Ok(Some(found)) => found,
                Ok(None) if at.version > 0 => return Ok(Batch { next: Next::Nothing, ..batch }),
                Ok(None) if self.server.is_empty_log(env).await => {
                    return Ok(Batch { next: Next::Nothing, ..batch });
                }
                Ok(None) => {
                    let why = anyhow!(
                        "{} has no patch 1. Name a patch log such as http://host:1066/NAME, with \
                         ?after=VERSION if its first patches are gone; or the /changes of a Beam; \
                         or a file that ends with .rdfp",
                        self.server.name()
                    );
                    return Ok(Batch { next: Next::Awaited(why), ..batch });
                }
                Err(error) => return Ok(Batch { next: Next::Failure(error), ..batch }),
            };

            let (version, name, body) = found;
            let (patch, before) = (format!("the patch {name}"), batch.changes.savepoint());
            let read;
            (read, batch) = env
                .blocking(move || (read_entry(body, &name, version, at, &mut batch), batch))
                .await;
            match read {
                Ok(entry) => at = entry,
                Err(error) => {
                    batch.changes.restore(before)?;
                    return Ok(Batch { next: Next::Failure(error), ..batch });
                }
            }
            batch.patches += 1;
            batch.end_at(&at, patch);
        }
        Ok(batch)
    }

    /// The version, the URL and the text of the next patch.
    async fn next_after(
        &mut self,
        env: &Env,
        at: &Entry,
    ) -> Result<Option<(u64, String, SpooledTempFile)>> {
        let next = at.version.saturating_add(1);
        if let Some(found) = self.patch(env, next).await? {
            return Ok(Some(found));
        }
        if at.version == 0
            || (self.at_end == AtEnd::Wait && !self.polls.is_multiple_of(POLLS_FOR_GAP))
        {
            self.polls += 1;
            return Ok(None);
        }

        for later in next.saturating_add(1)..=next.saturating_add(GAP_MAX) {
            if self.find(env, later).await?.is_none() {
                continue;
            }
            // The log may have grown since the earlier versions were missing.
            for version in next..=later {
                if let Some(found) = self.patch(env, version).await? {
                    return Ok(Some(found));
                }
            }
        }
        // A wrong URL has no next patch either.
        ensure!(
            self.find(env, at.version).await?.is_some(),
            "{} has neither patch {}, which is the position, nor a later one: check the URL. If \
             the log was replaced, add --from-start",
            self.server.name(),
            at.version
        );
        self.polls += 1;
        Ok(None)
    }

    async fn patch(
        &mut self,
        env: &Env,
        version: u64,
    ) -> Result<Option<(u64, String, SpooledTempFile)>> {
        let Some(response) = self.find(env, version).await? else { return Ok(None) };
        let name = public(response.url()).into();
        Ok(Some((version, name, Download::of(env, response).await?.body)))
    }

    /// The head of the successful response for a version, unless the log lacks that.
    async fn find(&mut self, env: &Env, version: u64) -> Result<Option<Response>> {
        let known = self.path;
        for path in LOG_PATHS.into_iter().filter(|path| known.is_none_or(|known| known == *path)) {
            let mut url = self.server.url.clone();
            url.set_path(&format!(
                "{}/{path}{version}",
                self.server.url.path().trim_end_matches('/')
            ));
            url.set_query(None);

            let response = self.server.send(env, &url).await?;
            if response.status().is_success() {
                self.path = Some(path);
                return Ok(Some(response));
            }
            let download = Download::of(env, response).await?;
            let is_wrong_path = known.is_none() && download.status == StatusCode::BAD_REQUEST;
            if download.status != StatusCode::NOT_FOUND && !is_wrong_path {
                download.successful(&url)?;
            }
        }
        Ok(None)
    }
}

/// Adds the patch of a version, which must follow the `last` one.
fn read_entry(
    body: SpooledTempFile,
    name: &str,
    version: u64,
    last: Entry,
    batch: &mut Batch,
) -> Result<Entry> {
    let mut reader = PatchReader::new(body, name)?.with_checks(batch.checks.clone());
    reader.read_rest(&mut batch.changes).map_err(broken)?;
    let Links { id, previous } = reader.links().clone();
    let links = last.id.zip(previous);
    ensure!(
        links.is_some() || version - 1 == last.version,
        "the log lacks patch {}, and no `H prev` and `H id` show that {name} follows patch {}. \
         Restore the missing patch. To go on without it, choose another --name, and add ?after={} \
         to the URL",
        last.version + 1,
        last.version,
        version - 1
    );
    if let Some((last, previous)) = links.filter(|(last, previous)| last != previous) {
        bail!(
            "{name} follows the patch <{previous}>, but the last one that was applied is \
             <{last}>: the log was replaced, or has lost patches. To apply all of it again, add \
             --from-start"
        );
    }
    Ok(Entry { version, id })
}
