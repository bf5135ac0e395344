//! Health checks that test whether a request would succeed, and not only whether it would be
//! accepted.

use crate::database::Database;
use beam_engine::Source;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::vitals::ApiReady;
use beam_wire::{CallError, Position, Term, TermId};
use tokio::time::Instant;

/// Succeeds if a read or a write, as `request` says, would be served now.
pub(crate) async fn check(
    database: &Database,
    request: &ApiReady,
    deadline: Instant,
) -> Result<(), CallError> {
    match request {
        ApiReady::Read(position) => read(database, *position, deadline).await,
        // A write check also reads the latest version: that shows that the leader commits, and most
        // writes need a verdict of the views.
        ApiReady::Write => {
            let reading = read(database, Position::Latest, deadline);
            let writing = database.writes.check_ready(deadline);
            futures::try_join!(writing, reading).map(drop)
        }
    }
}

/// Asks a replica of each partition for facts that do not exist.
async fn read(database: &Database, position: Position, deadline: Instant) -> Result<(), CallError> {
    let at = database.queries.versions.resolve(position, deadline).await?;
    let predicate = Some(TermId::of(&Term::Iri("urn:beam:health".into())));
    let pattern = Pattern { subject: None, predicate, object: None, graph: GraphPattern::Default };
    database.sources.at(at, deadline).lookup(vec![pattern], 1).await?;
    Ok(())
}
