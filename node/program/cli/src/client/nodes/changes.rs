//! Reads the change feed from an api node, and prints it as RDF Patch.

use crate::client::Feed;
use crate::output::changes::ChangeOutput;
use crate::output::logging::note;
use anyhow::Result;
use beam_client::{ChangeEvent, Client, ClientError, FeedOptions, Position};
use beam_rdf::write::patch::PatchWriter;
use beam_wire::Code;

pub async fn print(client: &Client, feed: &Feed, output: &mut ChangeOutput) -> Result<()> {
    let options = FeedOptions::default().combine_old_versions();
    let options = match feed.graphs.clone() {
        Some(graphs) => options.graphs(graphs),
        None => options.only_data(),
    };
    let until =
        if feed.follows { None } else { Some(client.version_of(Position::Latest).await?.version) };
    let options = until.into_iter().fold(options, FeedOptions::report_at);

    let mut changes = client.changes(feed.after, options).await.map_err(explain)?;
    let mut patch = PatchWriter::default();
    while !output.has_reached(until) {
        match changes.next().await {
            Ok(ChangeEvent::Part(part)) => {
                if part.is_first {
                    patch.begin_change_set(part.kind, part.version);
                }
                part.changes.iter().for_each(|change| patch.row(change));
                if part.end.is_some() {
                    patch.commit();
                }
                output.stage(patch.text.as_bytes())?;
                patch.text.clear();
                if let Some(place) = part.end {
                    output.print(place).await?;
                }
            }
            Ok(ChangeEvent::Interrupted) => output.discard(),
            Ok(ChangeEvent::Reached(place)) => output.print(place).await?,
            Ok(_) => {}
            Err(error @ ClientError::Unavailable { .. }) if feed.follows => {
                note(format_args!("warning: {error}. Trying again"));
            }
            Err(error) => {
                if matches!(
                    error.code(),
                    Some(Code::NoDatabase | Code::WrongEpoch | Code::Ahead | Code::TooOld)
                ) {
                    output.forget_place();
                }
                return Err(explain(error));
            }
        }
    }
    Ok(())
}

/// Adds what to do if the feed cannot continue at its place.
fn explain(error: ClientError) -> anyhow::Error {
    match error.code() {
        Some(Code::TooOld | Code::WrongEpoch | Code::Conflict) => {
            anyhow::anyhow!("{error}. To copy the database again, begin with `--after start`")
        }
        _ => error.into(),
    }
}
