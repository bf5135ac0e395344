//! `beam patch`: applies RDF Patch.
//!
//! One file is one transaction. A directory, a log on another server, and a file that is followed are *sources*: the database keeps
//! their position (`follow.rs`), and `files.rs` (in the order of `listing.rs`) and `web.rs` read on from there. `target.rs` commits.

mod files;
mod follow;
mod invalid;
mod listing;
mod target;
mod web;

use super::database::DatabaseConnection;
use super::load::url_of;
use super::plural::count;
use super::report::Report;
use super::{Exit, remote, runtime};
use crate::load::list::{List, REPAIRED, SKIPPED};
use anyhow::{Context, Result};
use beam_client::Client;
use beam_client::Version;
use beam_rdf::read::OddTerms;
use beam_rdf::read::is_stdin;
use beam_rdf::read::patch::{Changes, Checks, PatchReader, Totals};
use files::Files;
use follow::{AtEnd, Follower, Source, Start};
use serde_json::json;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;
use target::Target;
use web::{Feed, Log, Server};

/// Views take as long for a large patch as for a load.
pub const TIMEOUT_SECONDS: &str = "300";

/// The memory for the rows of a patch. More go to a temporary file.
const MEMORY_BYTES: usize = 512 << 20;

/// The exit code of a wrong command line.
const USAGE: u8 = 2;

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value(TIMEOUT_SECONDS).help("How long to wait for a commit")))]
pub struct Args {
    /// A file of RDF Patch, plain or compressed; a directory of them; the URL of a patch log, of the /changes of a Beam, or of a
    /// .rdfp file; - reads stdin
    #[arg(value_name = "FILE|DIR|URL")]
    source: PathBuf,
    /// Keep applying new patches, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// The name under which the database keeps the position of the source; by default its absolute path or its URL
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Apply the source from its beginning, whatever its position and the `after` of its URL are
    #[arg(long)]
    from_start: bool,
    /// Skip invalid rows, and list them in a file
    #[arg(long)]
    skip_invalid: bool,
    /// The file for that list; by default a new beam-skipped.txt
    #[arg(long, value_name = "FILE", requires = "skip_invalid")]
    skipped: Option<PathBuf>,
    #[command(flatten)]
    odd_terms: super::odd_terms::OddTermsArg,
    #[command(flatten)]
    literals: super::literals::LiteralsArg,
    /// The token for the URL of the source. Other users of this machine can see an option, but not the variable
    #[arg(long, env = "BEAM_SOURCE_TOKEN", hide_env_values = true, value_name = "TOKEN", allow_hyphen_values = true)]
    source_token: Option<String>,
    /// For the URL of the source, trust only the certificates in this PEM file
    #[arg(long, value_name = "FILE")]
    source_tls_ca: Option<PathBuf>,
    #[command(flatten)]
    report: Report,
    #[command(flatten)]
    connection: DatabaseConnection,
}

/// What the command applies.
enum Input {
    File(Box<PatchReader>),
    Download(Server),
    /// With its default name.
    Source(Source, String),
}

/// What the command has committed.
#[derive(Default)]
struct Applied {
    version: Option<Version>,
    inserts: u64,
    deletes: u64,
}

impl Applied {
    /// Counts a commit, and reports it.
    fn add(&mut self, version: Version, Totals { inserts, deletes, .. }: Totals, report: Report) {
        self.version = Some(version);
        self.inserts += inserts;
        self.deletes += deletes;
        report.line(format_args!(
            "committed at version {version}: {} and {}",
            count(inserts, "insert"),
            count(deletes, "delete")
        ));
    }
}

pub fn run(args: Args, gateway: Option<remote::Target>) -> Result<()> {
    let input = input(&args)?;
    let limit = args.connection.cluster.limit();
    match gateway {
        Some(gateway) => gateway
            .run(limit, async |gateway| apply(&args, input, Target::Gateway(gateway, args.odd_terms.get())).await),
        None => runtime()?.block_on(
            args.connection.with_client(async |client| apply(&args, input, Target::Nodes(client, limit)).await),
        ),
    }
}

fn input(args: &Args) -> Result<Input> {
    let path = &args.source;
    let wants_position = args.follow || args.from_start || args.name.is_some();
    let has_no_position = |what: &str| {
        let why = format!("{what} has no position, which --follow, --name and --from-start need: save it to a file");
        Err(Exit { code: USAGE, why }.into())
    };

    if let Some(url) = url_of(path) {
        let token = args.source_token.as_deref().map(str::trim).filter(|token| !token.is_empty());
        let url = url.parse().context("the URL of the source is invalid")?;
        let url = if args.from_start { web::without_after(&url) } else { url };
        let server = Server::new(url, token.map(str::to_owned), args.source_tls_ca.as_deref())?;
        let name = server.name();
        return match (server.is_feed(), server.is_file()) {
            (true, _) => Ok(Input::Source(Source::Feed(Feed { server, at_end: at_end(args) }), name)),
            (false, true) if wants_position => has_no_position("a single file on a server"),
            (false, true) => Ok(Input::Download(server)),
            (false, false) => Ok(Input::Source(Source::Log(Log::new(server, at_end(args))), name)),
        };
    }
    if is_stdin(path) && wants_position {
        return has_no_position("standard input");
    }
    if is_stdin(path) {
        return Ok(Input::File(PatchReader::new(std::io::stdin(), "stdin")?.into()));
    }
    if wants_position || path.is_dir() {
        let files = Files { path: path.clone(), at_end: at_end(args) };
        return Ok(Input::Source(Source::Files(files), files::name_of(path)?));
    }
    let name = path.display().to_string();
    let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
    Ok(Input::File(PatchReader::new(file, &name)?.into()))
}

fn at_end(args: &Args) -> AtEnd {
    if args.follow { AtEnd::Wait } else { AtEnd::Stop }
}

async fn apply(args: &Args, input: Input, target: Target<'_>) -> Result<()> {
    let skipped = args.skip_invalid.then(|| List::new(args.skipped.clone(), Path::new(SKIPPED)));
    let checks = invalid::checks(skipped, args.odd_terms.get(), List::new(args.odd_terms.list(), Path::new(REPAIRED)));
    let checks = Checks { literals: args.literals.get(), ..checks };
    let (applied, otherwise) = match input {
        Input::File(reader) => (apply_one(*reader, checks, &target, args.report).await?, "the patch has no changes"),
        Input::Download(server) => {
            let reader = server.file(target.env()).await.context("nothing was changed")?;
            (apply_one(reader, checks, &target, args.report).await?, "the patch has no changes")
        }
        Input::Source(source, name) => {
            let name = args.name.clone().unwrap_or(name);
            let start = if args.from_start { Start::AtBeginning } else { Start::AtPosition };
            let follower = Follower::new(target, source, name, at_end(args), checks, args.report);
            (follower.run(start).await?, "the source has no new changes")
        }
    };

    let Applied { version, inserts, deletes } = applied;
    if version.is_none() {
        args.report.line(otherwise);
    }
    let committed = version.map(|version| version.to_string());
    args.report.document(json!({ "committed": committed, "inserts": inserts, "deletes": deletes }));
    Ok(())
}

/// Commits a file that Beam has written from stored facts, which may have odd terms.
pub async fn apply_saved(path: &Path, client: &Client, report: Report) -> Result<()> {
    let name = path.display().to_string();
    let reader = PatchReader::new(File::open(path).with_context(|| format!("cannot read {name}"))?, &name)?;
    let target = Target::Nodes(client, Duration::ZERO);
    apply_one(reader, invalid::checks(None, OddTerms::Keep, List::new(None, Path::new(REPAIRED))), &target, report)
        .await
        .map(drop)
}

/// Commits all blocks of a patch as one transaction.
async fn apply_one(reader: PatchReader, checks: Checks, target: &Target<'_>, report: Report) -> Result<Applied> {
    let mut changes = Changes::new(MEMORY_BYTES);
    reader.with_checks(checks).read_all(&mut changes).map_err(invalid::refused)?;

    let mut applied = Applied::default();
    let totals = changes.totals();
    if totals.rows() > 0 || !changes.prefixes.is_empty() {
        applied.add(target.commit(changes).await?, totals, report);
    }
    Ok(applied)
}
