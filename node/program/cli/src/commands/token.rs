//! `beam token`: creates, lists and revokes the tokens of gateways.

mod databases;
mod graphs;
mod holder;

use super::http::{DEFAULT_TOKENS, LimitArgs};
use crate::options::duration;
use crate::options::report::Output;
use crate::options::report::Report;
use anyhow::{Context, Result, bail, ensure};
use beam_gateway::tokens;
use beam_gateway::tokens::{Credential, Token, TokenLimits};
use beam_wire::message::scope::GraphSet;
use beam_wire::{ClientRole, Name};
use comfy_table::{Table, presets};
use indicatif::HumanBytes;
use std::num::NonZero;
use std::path::{Path, PathBuf};

#[derive(clap::Args)]
pub struct Args {
    /// The file of tokens. Copy it to each gateway after a change
    #[arg(
        long,
        global = true,
        env = "BEAM_TOKENS",
        default_value = DEFAULT_TOKENS,
        value_name = "FILE"
    )]
    tokens: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Create a token, and print its secret, which is not stored
    Create(Box<Create>),
    /// List all tokens with their rights and limits
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Revoke a token: gateways refuse it a second after they have the file
    Revoke {
        /// The name of the token
        name: Name,
        #[command(flatten)]
        report: Report,
    },
}

#[derive(clap::Args)]
struct Create {
    /// A name for the token: a-z, 0-9 and -
    name: Name,
    /// What it may do
    #[arg(long, value_enum, default_value_t = Role::Reader)]
    role: Role,
    #[command(flatten)]
    databases: databases::DatabaseOptions,
    /// Only this graph can be read: an IRI, a prefixed name, `default` or `none`; may be repeated.
    /// Graphs of --write can be read, too
    #[arg(long, value_name = "GRAPH")]
    read: Vec<String>,
    /// Only this graph can be written, instead of all that can be read; may be repeated
    #[arg(long, value_name = "GRAPH")]
    write: Vec<String>,
    /// The token may use SERVICE and LOAD, with the URLs that topology.toml allows
    #[arg(long)]
    federate: bool,
    /// The token's reads get a version that is at most this old, such as 200ms, unless they name an
    /// age, `latest` or one version
    #[arg(long = "max-age", value_name = "DURATION", value_parser = age_in_milliseconds)]
    max_age_ms: Option<NonZero<u32>>,
    #[command(flatten)]
    report: Report,
    #[command(flatten, next_help_heading = "Instead of a secret")]
    holder: holder::Holder,
    #[command(flatten, next_help_heading = "Limits (by default those of the gateway)")]
    limits: LimitArgs,
    /// Time limit of a query or an update
    #[arg(long = "timeout", value_name = "DURATION", value_parser = milliseconds)]
    timeout_ms: Option<NonZero<u32>>,
    /// Time limit for reading or writing a whole graph
    #[arg(long = "transfer-timeout", value_name = "DURATION", value_parser = milliseconds)]
    transfer_timeout_ms: Option<NonZero<u32>>,
    #[command(flatten, next_help_heading = "The cluster (only for prefixed names)")]
    cluster: graphs::Cluster,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Role {
    /// Query, and read graphs
    Reader,
    /// Also update, and write graphs
    Writer,
    /// Also change the settings and the shapes
    Admin,
    /// Only see metrics and the state of the cluster
    Monitor,
}

pub fn run(Args { tokens: file, command }: Args) -> Result<()> {
    match command {
        Command::Create(args) => create(&file, *args),
        Command::List { output } => {
            let mut tokens = tokens::read(&file)?;
            tokens.retain(|token| *token != Token::nothing_is_public());
            list(&tokens, output)
        }
        Command::Revoke { name, report } => revoke(&file, &name, report),
    }
}

fn create(file: &Path, args: Create) -> Result<()> {
    let Create {
        name,
        role,
        databases,
        mut read,
        write,
        federate,
        max_age_ms,
        report,
        holder,
        limits,
        timeout_ms,
        transfer_timeout_ms,
        cluster,
    } = args;
    let only_reads = role == Role::Reader && write.is_empty() && !federate;
    ensure!(
        only_reads || !holder.anonymous,
        "anonymous callers only read: leave out --role, --write and --federate"
    );
    let monitor = role == Role::Monitor;
    if monitor {
        let has_rights = !read.is_empty() || !write.is_empty() || federate;
        ensure!(
            !has_rights,
            "a monitor has no access to data: leave out --read, --write and --federate"
        );
        ensure!(
            !databases.are_given(),
            "a monitor sees the whole cluster: leave out --database and --all-databases"
        );
        read.push("none".into());
    }
    let role = match role {
        Role::Reader | Role::Monitor => ClientRole::Reader,
        Role::Writer => ClientRole::Writer,
        Role::Admin => ClientRole::Admin,
    };
    ensure!(
        write.is_empty() || role >= ClientRole::Writer,
        "a reader writes no graph: add --role writer"
    );
    let (read, write) = cluster.rights(&databases.first(), &read, &write)?;
    let databases = databases.stored(role);
    let (credential, secret) = holder.credential(file)?;
    let LimitArgs { queries, memory_bytes, body_bytes } = limits;
    let limits = TokenLimits {
        queries,
        timeout_ms,
        transfer_timeout_ms,
        memory_bytes,
        body_bytes,
        max_age_ms,
    };
    let token = Token {
        name: name.clone(),
        credential,
        role,
        databases,
        read,
        write,
        federate,
        monitor,
        limits,
    };
    tokens::change(file, |tokens| {
        if token.credential == Credential::Anonymous {
            tokens.retain(|other| *other != Token::nothing_is_public());
        }
        if let Some(Token { name, .. }) =
            tokens.iter().find(|other| other.name == name || other.credential == token.credential)
        {
            bail!(
                "the token {name} exists already: to replace it, first run `beam token revoke \
                 {name}`"
            );
        }
        tokens.push(token);
        Ok(())
    })?;
    eprintln!(
        "The token {name} is in {0}, for `--tokens {0}` of `beam serve` or `beam http`.",
        file.display()
    );
    if let Some(secret) = &secret {
        eprintln!("Its secret is shown only now:");
        if !report.is_json() {
            println!("{secret}");
        }
    }
    report.document(serde_json::json!({ "name": name, "secret": secret }));
    Ok(())
}

fn revoke(file: &Path, name: &Name, report: Report) -> Result<()> {
    tokens::change(file, |tokens| {
        let missing = || format!("{} has no token {name}: see `beam token list`", file.display());
        let token = tokens.iter().find(|token| token.name == *name).with_context(missing)?;
        let rest = (token.credential == Credential::Anonymous).then(Token::nothing_is_public);
        tokens.retain(|token| token.name != *name);
        tokens.extend(rest);
        anyhow::Ok(())
    })?;
    eprintln!(
        "The token {name} is revoked. Copy {} to gateways on other machines.",
        file.display()
    );
    report.document(serde_json::json!({ "revoked": name }));
    Ok(())
}

fn milliseconds(text: &str) -> Result<NonZero<u32>, String> {
    let ms = NonZero::new((duration::seconds(text)? * 1e3) as u32);
    ms.ok_or_else(|| "write a duration of at least 1ms".to_owned())
}

fn age_in_milliseconds(text: &str) -> Result<NonZero<u32>, String> {
    Some(milliseconds(text)?)
        .filter(|ms| *ms < NonZero::<u32>::MAX)
        .ok_or_else(|| "write an age of at most 49d".to_owned())
}

fn list(tokens: &[Token], output: Output) -> Result<()> {
    if output == Output::Json {
        let explicit =
            |token: &Token| Token { databases: Some(token.grant().into()), ..token.clone() };
        let tokens: Vec<_> = tokens.iter().map(explicit).collect();
        println!(
            "{}",
            serde_json::to_string_pretty(&serde_json::json!({ "version": 1, "tokens": tokens }))?
        );
        return Ok(());
    }
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header([
        "TOKEN",
        "KIND",
        "ROLE",
        "READS",
        "WRITES",
        "QUERIES",
        "TIMEOUT",
        "MEMORY",
        "BODY",
        "TRANSFER",
        "FEDERATE",
        "DATABASES",
        "MAX-AGE",
    ]);
    for token @ Token { name, credential, role, read, write, federate, monitor, limits, .. } in
        tokens
    {
        let writes = if *role == ClientRole::Reader {
            "none".into()
        } else {
            listed(write.as_ref().or(read.as_ref()))
        };
        let size = |bytes: NonZero<u64>| HumanBytes(bytes.get()).to_string();
        let time = |ms: NonZero<u32>| format!("{} s", f64::from(ms.get()) / 1e3);
        let optional = [
            limits.queries.map(|count| count.to_string()),
            limits.timeout_ms.map(time),
            limits.memory_bytes.map(size),
            limits.body_bytes.map(size),
            limits.transfer_timeout_ms.map(time),
            federate.then(|| "yes".into()),
            (!monitor).then(|| databases::describe(&token.grant())),
            limits.max_age_ms.map(time),
        ];
        let role = if *monitor { "monitor".into() } else { role.to_string() };
        let rights =
            [name.to_string(), holder::describe(credential), role, listed(read.as_ref()), writes];
        table.add_row(rights.into_iter().chain(optional.map(|cell| cell.unwrap_or("-".into()))));
    }
    println!("{table}");
    Ok(())
}

fn listed(graphs: Option<&GraphSet>) -> String {
    let Some(GraphSet { default, named }) = graphs else { return "all".into() };
    let names: Vec<&str> =
        default.then_some("default").into_iter().chain(named.iter().map(String::as_str)).collect();
    if names.is_empty() { "none".into() } else { names.join("\n") }
}
