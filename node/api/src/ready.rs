//! Health checks that try the outcome of a request, and not only its first step.

use crate::database::Database;
use beam_engine::Source;
use beam_wire::fact::{GraphPattern, Pattern};
use beam_wire::message::vitals::ApiReady;
use beam_wire::{CallError, Position, Term, TermId};
use tokio::time::Instant;

/// Succeeds if such a request would be served now.
pub(crate) async fn check(
    database: &Database,
    request: &ApiReady,
    deadline: Instant,
) -> Result<(), CallError> {
    match request {
        ApiReady::Read(position) => read(database, *position, deadline).await,
        // The latest version shows that the leader commits, and most writes need a verdict of the
        // views.
        ApiReady::Write => {
            let (reading, writing) =
                (read(database, Position::Latest, deadline), database.writes.check_ready(deadline));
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
