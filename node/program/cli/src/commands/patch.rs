//! `beam patch`: applies RDF Patch from a file, a directory or another server.

mod checks;

use crate::client::gateway::authorities;
use crate::client::{Database, DatabaseCommand};
use crate::exit::{ExitCode, causes};
use crate::options::database::DatabaseConnection;
use crate::options::reading::url_of;
use crate::options::report::Report;
use crate::output::logging::note;
use crate::output::progress::Terminal;
use anyhow::{Context, Result};
use beam_client::{Client, Version};
use beam_load::Start;
use beam_load::list::{List, REPAIRED, SKIPPED};
use beam_load::patch::{
    self, AtEnd, Event, Feed, Files, Follower, Log, Server, Source, name_of, without_after,
};
use beam_load::plural::count;
use beam_rdf::read::patch::{Checks, PatchReader, Totals};
use beam_rdf::read::{OddTerms, is_stdin};
use serde_json::json;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Views take as long for a large patch as for a load.
pub const TIMEOUT_SECONDS: &str = "300";

#[derive(clap::Args)]
#[command(mut_arg("timeout", |timeout| {
    timeout.default_value(TIMEOUT_SECONDS).help("How long to wait for a commit")
}))]
pub struct Args {
    /// A file of RDF Patch, plain or compressed; a directory of them; the URL of a patch log, of
    /// the /changes of a Beam, or of a .rdfp file; - reads stdin
    #[arg(value_name = "FILE|DIR|URL")]
    source: PathBuf,
    /// Keep applying new patches, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// The name under which the database keeps the position of the source; by default its absolute
    /// path or its URL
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
    odd_terms: crate::options::odd_terms::OddTermsArg,
    #[command(flatten)]
    literals: crate::options::literals::LiteralsArg,
    /// The token for the URL of the source. Other users of this machine can see an option, but not
    /// the variable
    #[arg(
        long,
        env = "BEAM_SOURCE_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN",
        allow_hyphen_values = true
    )]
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
pub enum Input {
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

impl DatabaseCommand for Args {
    type Prepared = Input;

    fn other_secret(&self) -> Option<url::Url> {
        let url: url::Url = url_of(&self.source)?.parse().ok()?;
        let has_token = self.source_token.as_ref().is_some_and(|token| !token.trim().is_empty());
        (has_token || url.password().is_some()).then_some(url)
    }

    fn connection(&self) -> &DatabaseConnection {
        &self.connection
    }

    fn prepare(&self) -> Result<Input> {
        input(self)
    }

    async fn run(&self, input: Input, database: &dyn Database) -> Result<()> {
        let mut applied = Applied::default();
        let (committed, otherwise) = match input {
            Input::File(reader) => {
                (self.apply(*reader, database).await?, "the patch has no changes")
            }
            Input::Download(server) => {
                let reader = server.file(database.env()).await.context("nothing was changed")?;
                (self.apply(reader, database).await?, "the patch has no changes")
            }
            Input::Source(source, name) => {
                self.follow(source, self.name.as_ref().unwrap_or(&name), database, &mut applied)
                    .await?;
                (None, "the source has no new changes")
            }
        };
        if let Some((version, totals)) = committed {
            applied.add(version, totals, self.report);
        }

        let Applied { version, inserts, deletes } = applied;
        if version.is_none() {
            self.report.line(otherwise);
        }
        let committed = version.map(|version| version.to_string());
        self.report
            .document(json!({ "committed": committed, "inserts": inserts, "deletes": deletes }));
        Ok(())
    }
}

impl Args {
    fn checks(&self) -> Checks {
        let skipped =
            self.skip_invalid.then(|| List::new(self.skipped.clone(), Path::new(SKIPPED)));
        let repaired = List::new(self.odd_terms.list(), Path::new(REPAIRED));
        Checks {
            literals: self.literals.get(),
            ..checks::checks(skipped, self.odd_terms.get(), repaired)
        }
    }

    async fn apply(
        &self,
        reader: PatchReader,
        database: &dyn Database,
    ) -> Result<Option<(Version, Totals)>> {
        patch::apply(reader, self.checks(), &*database.patches(self.odd_terms.get())).await
    }

    async fn follow(
        &self,
        source: Source,
        name: &str,
        database: &dyn Database,
        applied: &mut Applied,
    ) -> Result<()> {
        let mut report = |event: Event<'_>| match event {
            Event::Committed(version, totals) => applied.add(version, totals, self.report),
            Event::Waiting(why) => note(format_args!("waiting: {}", causes(why))),
            Event::Failing(why) => note(format_args!("warning: {}. Trying again", causes(why))),
            Event::Recovered => note(format_args!("following {name} again")),
            Event::Rewound => note(format_args!(
                "the database has lost patches of {name}, which are applied again"
            )),
        };
        let destination = database.patches(self.odd_terms.get());
        let follower = Follower::new(
            database.env(),
            &*destination,
            source,
            name.into(),
            at_end(self),
            self.checks(),
            &mut report,
        );
        follower.run(if self.from_start { Start::Restart } else { Start::Resume }).await
    }
}

fn input(args: &Args) -> Result<Input> {
    let path = &args.source;
    let wants_position = args.follow || args.from_start || args.name.is_some();
    let has_no_position = |what: &str| {
        let why = format!(
            "{what} has no position, which --follow, --name and --from-start need: save it to a \
             file"
        );
        Err(ExitCode::Usage.because(why))
    };

    if let Some(url) = url_of(path) {
        let token = args.source_token.as_deref().map(str::trim).filter(|token| !token.is_empty());
        let url = url.parse().context("the URL of the source is invalid")?;
        let url = if args.from_start { without_after(&url) } else { url };
        let trusted = args
            .source_tls_ca
            .as_deref()
            .map(|file| authorities(file, "--source-tls-ca"))
            .transpose()?;
        let server = Server::new(url, token.map(str::to_owned), trusted.as_deref())?;
        let name = server.name();
        return match (server.is_feed(), server.is_file()) {
            (true, _) => {
                Ok(Input::Source(Source::Feed(Feed { server, at_end: at_end(args) }), name))
            }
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
        return Ok(Input::Source(Source::Files(files), name_of(path)?));
    }
    let name = path.display().to_string();
    let file = File::open(path).with_context(|| format!("cannot read {name}"))?;
    Ok(Input::File(PatchReader::new(file, &name)?.into()))
}

fn at_end(args: &Args) -> AtEnd {
    if args.follow { AtEnd::Wait } else { AtEnd::Stop }
}

/// Commits a file that Beam has written from stored facts, which may have odd terms.
pub async fn apply_saved(path: &Path, client: &Client, report: Report) -> Result<()> {
    let name = path.display().to_string();
    let reader =
        PatchReader::new(File::open(path).with_context(|| format!("cannot read {name}"))?, &name)?;
    let checks = checks::checks(None, OddTerms::Keep, List::new(None, Path::new(REPAIRED)));
    let nodes = patch::Nodes {
        client: client.clone(),
        timeout: Duration::ZERO,
        observer: Terminal::shared(),
    };
    if let Some((version, totals)) = patch::apply(reader, checks, &nodes).await? {
        Applied::default().add(version, totals, report);
    }
    Ok(())
}
