//! `beam changes`: prints the change feed as RDF Patch, and says where to resume.

mod output;

use super::database::DatabaseConnection;
use super::iri::IriOption;
use super::logging::note;
use super::remote::{Failure, Gateway, Target};
use super::runtime;
use super::sparql::known_prefixes;
use anyhow::{Context, Result, bail};
use beam_client::{After, ChangeEvent, Client, ClientError, FeedOptions, GraphSet, Place, Position, Term, Version};
use beam_client::{DEFAULT_GRAPH, SETTINGS_GRAPH, UNION_GRAPH};
use beam_rdf::prefixes::Prefixes;
use beam_rdf::read::patch::MEDIA_TYPE;
use beam_rdf::write::patch::PatchWriter;
use beam_wire::Code;
use output::Output;
use reqwest::header::ACCEPT;
use reqwest::{Method, Response, StatusCode};
use std::time::Duration;

/// The pause before a gateway that has failed is asked again.
const PAUSE: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub struct Args {
    /// Where to begin: start (all facts first), a place that this command has printed, a version such as 1.4711, or a time such as -10m
    #[arg(long, default_value = "latest", value_name = "PLACE", allow_hyphen_values = true)]
    after: String,
    /// Wait for further changes, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Only the changes of this graph, or of the default graph with `default`; may be repeated
    #[arg(long, value_name = "IRI")]
    graph: Vec<String>,
    #[command(flatten)]
    connection: DatabaseConnection,
}

pub fn run(args: Args, target: Option<Target>) -> Result<()> {
    let after: After = args.after.parse().map_err(anyhow::Error::msg).context("--after")?;
    let graphs: Result<Vec<_>> = args.graph.iter().map(|text| IriOption::parse_graph(text)).collect();
    let graphs = graphs.context("--graph")?;

    if let Some(target) = target {
        return target.run(args.connection.cluster.limit(), async |gateway| {
            let mut output = Output::start(gateway.env(), async {})?;
            let outcome = through_gateway(&args, &graphs, gateway, &mut output).await;
            output.finish(outcome).await
        });
    }
    runtime()?.block_on(async {
        let (client, _) = args.connection.cluster.open().await?;
        let interrupted = client.clone();
        let mut output = Output::start(client.env(), async move { interrupted.close().await })?;
        let outcome = from_nodes(&args, after, &graphs, &args.connection.choose(&client), &mut output).await;
        let outcome = output.finish(outcome).await;
        client.close().await;
        outcome
    })
}

async fn from_nodes(
    args: &Args,
    after: After,
    graphs: &[IriOption],
    client: &Client,
    output: &mut Output,
) -> Result<()> {
    let prefixes = match graphs.iter().any(IriOption::is_prefixed) {
        true => known_prefixes(client, Position::Recent).await?,
        false => Prefixes::common(),
    };
    let options = FeedOptions::default().combine_old_versions();
    let options = match graph_set(graphs, &prefixes)? {
        Some(graphs) => options.graphs(graphs),
        None => options.only_data(),
    };
    let until = if args.follow { None } else { Some(client.version_of(Position::Latest).await?.version) };
    let options = until.into_iter().fold(options, FeedOptions::report_at);

    let mut changes = client.changes(after, options).await.map_err(explain)?;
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
            Err(error @ ClientError::Unavailable { .. }) if args.follow => {
                note(format_args!("warning: {error}. Trying again"));
            }
            Err(error) => {
                if matches!(error.code(), Some(Code::NoDatabase | Code::WrongEpoch | Code::Ahead | Code::TooOld)) {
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
        Some(Code::TooOld | Code::WrongEpoch) => {
            anyhow::anyhow!("{error}. To copy the database again, begin with `--after start`")
        }
        _ => error.into(),
    }
}

async fn through_gateway(args: &Args, graphs: &[IriOption], gateway: &Gateway, output: &mut Output) -> Result<()> {
    let prefixes = match graphs.iter().any(IriOption::is_prefixed) {
        true => gateway.known_prefixes(&[("at", "recent")]).await?,
        false => Prefixes::common(),
    };
    let graphs = graph_set(graphs, &prefixes)?.unwrap_or_default();
    let timeout = gateway.limit().as_secs_f64().to_string();
    let mut url = gateway.url("changes", &[("timeout", &timeout)]);
    let names = graphs.named.iter().map(String::as_str).chain(graphs.default.then_some(DEFAULT_GRAPH));
    url.query_pairs_mut().extend_pairs(names.map(|name| ("graph", name)));

    let mut until = None;
    let mut outage = Outage::default();
    while !output.has_reached(until) {
        let mut url = url.clone();
        match output.place() {
            Some(place) if args.follow => {
                let wait = (gateway.limit() / 2).as_secs_f64().to_string();
                url.query_pairs_mut().extend_pairs([("after", place.to_string()), ("wait", wait)])
            }
            Some(place) => url.query_pairs_mut().append_pair("after", &place.to_string()),
            None => url.query_pairs_mut().append_pair("after", &args.after),
        };

        match stage_page(gateway, url, output).await? {
            Ok(PageHead { place, latest }) => {
                output.print(place).await?;
                until = until.or((!args.follow).then_some(latest));
                outage = Outage::default();
            }
            Err(failure) => {
                output.discard();
                if matches!(failure.status, Some(StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::GONE)) {
                    output.forget_place();
                }
                outage.wait(failure, gateway, args.follow, output.place().is_some()).await?;
            }
        }
    }
    Ok(())
}

/// What the headers of a page say.
struct PageHead {
    place: Place,
    latest: Version,
}

/// Stages the body of a page. The inner error is that of the request, which may be repeated.
async fn stage_page(gateway: &Gateway, url: url::Url, output: &mut Output) -> Result<Result<PageHead, Failure>> {
    let mut response = match gateway.read(gateway.request(Method::GET, url).header(ACCEPT, MEDIA_TYPE)).await {
        Ok(response) => response,
        Err(failure) => return Ok(Err(failure)),
    };
    let head = page_head(gateway, &response)?;
    loop {
        match gateway.chunk(&mut response).await {
            Ok(Some(chunk)) => output.stage(&chunk)?,
            Ok(None) => return Ok(Ok(head)),
            Err(failure) => return Ok(Err(failure)),
        }
    }
}

fn page_head(gateway: &Gateway, response: &Response) -> Result<PageHead> {
    let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let place = header("beam-place").parse().ok().with_context(|| gateway.not_a_gateway())?;
    Ok(PageHead { place, latest: super::remote::version_of(gateway, header("beam-latest"))? })
}

/// The failures since the last page.
#[derive(Default)]
struct Outage {
    since: Option<tokio::time::Instant>,
}

impl Outage {
    /// Pauses before the next attempt, or returns the failure. A command that follows never gives up on a gateway that has once
    /// answered. Another gives up after its time limit.
    async fn wait(&mut self, failure: Failure, gateway: &Gateway, follows: bool, has_begun: bool) -> Result<()> {
        let may_pass =
            failure.status.is_none_or(|status| status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS);
        let now = gateway.env().now();
        let is_patient = follows || self.since.is_none_or(|since| now - since < gateway.limit());
        if !(may_pass && has_begun && is_patient) {
            return Err(failure.renaming("`after=start`", "`--after start`").into());
        }
        if self.since.is_none() {
            note(format_args!("warning: {}. Trying again", failure.why));
            self.since = Some(now);
        }
        gateway.env().sleep(PAUSE).await;
        Ok(())
    }
}

/// None if no graph is named.
fn graph_set(graphs: &[IriOption], prefixes: &Prefixes) -> Result<Option<GraphSet>> {
    let mut set = GraphSet::default();
    for graph in graphs {
        let Term::Iri(iri) = graph.term(prefixes).context("--graph")? else {
            bail!(
                "--graph takes an IRI: leave it out for the changes of all graphs, also of those with a blank node as name"
            );
        };
        match iri.as_str() {
            DEFAULT_GRAPH => set.default = true,
            UNION_GRAPH => bail!("the union of graphs is not stored: leave out --graph for the changes of all graphs"),
            SETTINGS_GRAPH => bail!("the change feed does not have the settings in <{iri}>: see `beam config list`"),
            _ => set.named.extend([iri]),
        }
    }
    Ok((!graphs.is_empty()).then_some(set))
}
