//! `Prefer: archived`: a write is acknowledged only once a continuous backup has it.

use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use beam_wire::Version;
use hyper::StatusCode;

fn is_preferred(exchange: &Exchange<'_>) -> bool {
    let lines =
        exchange.head.headers.get_all("prefer").into_iter().filter_map(|line| line.to_str().ok());
    let mut names = lines
        .flat_map(|line| line.split(','))
        .filter_map(|preference| preference.split([';', '=']).next());
    names.any(|name| name.trim().eq_ignore_ascii_case("archived"))
}

/// Refuses a write with the preference before anything is changed, if the cluster has no backup.
pub async fn check(exchange: &Exchange<'_>) -> Result<(), Problem> {
    if is_preferred(exchange) && exchange.client()?.backups().await?.is_empty() {
        let detail = "`Prefer: archived` needs a continuous backup, and the cluster has none. \
                      Nothing was changed: start one with `beam backup URL --follow`";
        return Err(Problem::new(StatusCode::CONFLICT, "no_backup", detail));
    }
    Ok(())
}

/// Waits until a backup has the version of a write, if the request prefers that. Returns whether it
/// does.
pub async fn wait(exchange: &Exchange<'_>, version: Version) -> Result<bool, Problem> {
    if !is_preferred(exchange) {
        return Ok(false);
    }
    if let Err(error) = exchange.client()?.archived(version).await {
        let detail = format!(
            "the write is committed at version {version}, but it is not known to be archived: \
             {error}"
        );
        return Err(Problem::new(StatusCode::GATEWAY_TIMEOUT, "not_archived", detail));
    }
    Ok(true)
}
