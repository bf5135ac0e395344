//! Downloads the URLs among the arguments before anything is loaded, so that a broken transfer
//! changes nothing.

use crate::options::reading::url_of;
use crate::output::progress::progress_bar;
use anyhow::{Context, Result, anyhow};
use beam_rdf::read::Options;
use beam_web::Web;
use beam_wire::env::Env;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;
use tempfile::NamedTempFile;

/// A server that sends nothing for this long is given up.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Notes the files in the options. They are removed when the result is dropped.
pub async fn all(
    env: &Env,
    arguments: &[PathBuf],
    options: &mut Options,
) -> Result<Vec<NamedTempFile>> {
    let mut files = Vec::new();
    for url in arguments.iter().filter_map(|path| url_of(path)) {
        let (file, said) = one(env, url)
            .await
            .with_context(|| format!("nothing was loaded, because {url} cannot be downloaded"))?;
        options.downloads.insert(url.into(), (file.path().to_owned(), said));
        files.push(file);
    }
    Ok(files)
}

async fn one(env: &Env, url: &str) -> Result<(NamedTempFile, Options)> {
    let silent = |_| anyhow!("the server has sent nothing for {} s", SILENCE_MAX.as_secs());
    let no_room = "set TMPDIR to a directory with room for it";
    let mut response = env
        .timeout(SILENCE_MAX, Web::unrestricted()?.request(url, None))
        .await
        .map_err(silent)??;
    let mut file = NamedTempFile::new().context(no_room)?;
    let bar = progress_bar(response.bytes(), url);
    while let Some(chunk) = env.timeout(SILENCE_MAX, response.chunk()).await.map_err(silent)?? {
        file.write_all(&chunk).context(no_room)?;
        bar.inc(chunk.len() as u64);
    }
    bar.finish_and_clear();
    Ok((file, response.options(url)))
}
