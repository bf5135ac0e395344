//! `beam cert`: creates the certificate authority of a cluster, and the certificates of nodes and
//! clients.
//!
//! Prints the files that it wrote to stdout, one per line.

mod databases;
mod publish;
mod renew;
mod request;

use crate::client::connection::default_node_certs;
use crate::options::report::Output;
use anyhow::{Context, bail, ensure};
use beam_certs::{
    Authority, CertError, CertificateReport, Issuer, Revocations, Revoked, days, identity_in,
    inspect_renewed, principal_in, serial_number,
};
use beam_wire::database::{Grant, Principal};
use beam_wire::env::Env;
use beam_wire::env::dns::Resolver;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name, Role};
use comfy_table::{Table, presets};
use databases::Databases;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Create and show certificates.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Create the certificate authority: ca.pem for every node and client, ca.key to be kept secret
    Ca(Ca),
    /// Issue node certificates
    Node(Node),
    /// Issue a client certificate
    Client(Client),
    /// Print a signing request for another certificate authority, and create the key if it is
    /// missing
    Request(request::Args),
    /// List the certificates of a directory, and whether they are valid
    Show(Show),
    /// Renew the certificates of a directory that expire before long; for a daily job
    Renew(renew::Args),
    /// Revoke the certificates of nodes or clients whose key was stolen
    Revoke(Revoke),
}

/// The options of all these commands.
#[derive(Debug, clap::Args)]
struct Common {
    /// The directory of the certificates; by default certs or beam-data/certs, beside the topology
    #[arg(long, alias = "dir", env = "BEAM_CERTS", value_name = "DIR")]
    certs: Option<PathBuf>,
    /// The topology file of the cluster
    #[arg(long, env = "BEAM_TOPOLOGY", default_value = "topology.toml", value_name = "FILE")]
    topology: PathBuf,
    /// Output format
    #[arg(long, value_enum, default_value_t = Output::Table)]
    output: Output,
}

impl Common {
    fn dir(&self) -> PathBuf {
        self.certs.clone().unwrap_or_else(|| default_node_certs(&self.topology))
    }
}

/// How long new certificates are valid.
#[derive(Debug, clap::Args)]
struct Lifetime {
    /// Days until a certificate expires; those of several nodes expire one after the other, in the
    /// last fifth of that time
    #[arg(long, default_value_t = 90, value_parser = clap::value_parser!(u32).range(1..=36500))]
    days: u32,
    /// The same as a duration, such as 10m or 12h, for short-lived certificates
    #[arg(long, conflicts_with = "days", value_name = "DURATION", value_parser = lifetime)]
    lifetime: Option<Duration>,
}

impl Lifetime {
    fn get(&self) -> Duration {
        self.lifetime.unwrap_or(days(self.days))
    }
}

fn lifetime(text: &str) -> anyhow::Result<Duration> {
    let lifetime = beam_wire::time::parse_duration(text)?;
    ensure!(
        (Duration::from_secs(10)..=days(36500)).contains(&lifetime),
        "choose a lifetime from 10s to 36500d"
    );
    Ok(lifetime)
}

#[derive(Debug, clap::Args)]
struct Ca {
    #[command(flatten)]
    common: Common,
    /// The name of the cluster; by default that of the topology
    #[arg(long)]
    cluster: Option<Name>,
    /// Days until the authority expires
    #[arg(long, default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36500))]
    days: u32,
    /// Replace the existing authority, and keep trusting it: distribute the new ca.pem to all nodes
    /// and clients, then issue new certificates
    #[arg(long)]
    roll: bool,
}

#[derive(Debug, clap::Args)]
struct Node {
    /// The nodes; by default all nodes of the topology
    names: Vec<Name>,
    #[command(flatten)]
    common: Common,
    /// The datacenter of a node that is not in the topology
    #[arg(long, requires_all = ["roles", "names"])]
    datacenter: Option<Name>,
    /// The roles of a node that is not in the topology: log, view, api
    #[arg(long, requires = "datacenter", value_delimiter = ',')]
    roles: Vec<Role>,
    #[command(flatten)]
    lifetime: Lifetime,
}

#[derive(Debug, clap::Args)]
struct Client {
    /// The name of the client
    name: Name,
    #[command(flatten)]
    common: Common,
    /// The client's permissions: reader, writer or admin; by default those of its existing
    /// certificate, or reader
    #[arg(long)]
    role: Option<ClientRole>,
    #[command(flatten)]
    databases: Databases,
    #[command(flatten)]
    lifetime: Lifetime,
}

#[derive(Debug, clap::Args)]
struct Revoke {
    /// The nodes and clients: all certificates that were issued to them until now
    #[arg(required_unless_present = "serial")]
    names: Vec<Name>,
    /// The serial number of a certificate; its renewals for the same key are revoked, too. See
    /// `beam cert show --output json`
    #[arg(long, value_name = "HEX", value_parser = serial)]
    serial: Vec<String>,
    #[command(flatten)]
    common: Common,
}

fn serial(text: &str) -> Result<String, String> {
    serial_number(text).ok_or_else(|| "a serial number has up to 40 hexadecimal digits".to_owned())
}

#[derive(Debug, clap::Args)]
struct Show {
    #[command(flatten)]
    common: Common,
    /// Also look for renewals in this state directory of a client, or data directory of a node
    #[arg(long, env = "BEAM_STATE", value_name = "DIR")]
    state: Option<PathBuf>,
}

/// Runs the command.
pub fn run(args: Args) -> anyhow::Result<()> {
    // Certificates need the clock and random numbers, and no DNS server.
    let env = Env::real(Arc::new(Resolver::new(&[])?));
    match args.command {
        Command::Ca(args) => ca(&env, args),
        Command::Node(args) => node(&env, args),
        Command::Client(args) => client(&env, args),
        Command::Show(args) => show(&env, args),
        Command::Request(args) => request::run(&args),
        Command::Renew(args) => renew::run(&env, &args),
        Command::Revoke(args) => revoke(&env, args),
    }
}

fn ca(env: &Env, args: Ca) -> anyhow::Result<()> {
    // A new authority never goes among the certificates of another one.
    let dir = &if args.roll {
        args.common.dir()
    } else {
        args.common.certs.clone().unwrap_or_else(|| "certs".into())
    };
    let cluster = match args.cluster {
        Some(cluster) => cluster,
        None => {
            Topology::load(&args.common.topology).context("set --cluster or --topology")?.cluster
        }
    };
    let mut authority = Authority::create(env, &cluster, days(args.days))?;
    if args.roll {
        authority.trust_also(&Authority::load(dir)?)?;
        authority.replace(dir)?;
        eprintln!(
            "replaced the certificate authority of cluster {cluster}; the old one stays trusted"
        );
        eprintln!("distribute ca.pem to all nodes and clients before you issue certificates");
    } else {
        authority.save(dir)?;
        eprintln!(
            "created the certificate authority of cluster {cluster}; keep ca.key secret: nodes \
             and clients need ca.pem only"
        );
    }
    let mut written = FileReport::new(&args.common, dir);
    written.add(None, &["ca.pem", "ca.key"]);
    written.finish(
        json!({ "cluster": cluster.as_str(), "not_after_unix_s": authority.not_after().as_secs() }),
    );
    Ok(())
}

fn node(env: &Env, args: Node) -> anyhow::Result<()> {
    let dir = &args.common.dir();
    let authority = Authority::load(dir)?;
    let identities = match args.datacenter {
        Some(datacenter) => {
            let [name] = &args.names[..] else {
                bail!("--datacenter and --roles apply to one node: name exactly one")
            };
            vec![Identity::node(authority.cluster().clone(), datacenter, name.clone(), args.roles)]
        }
        None => nodes_of_topology(&args.common.topology, &args.names, authority.cluster())?,
    };
    for identity in &identities {
        check_name(identity.name())?;
        match identity_in(dir, identity.name())? {
            Some(client @ Identity::Client { .. }) => bail!(
                "{}/{}.pem is the certificate of a client ({client}): choose another directory \
                 with --certs",
                dir.display(),
                identity.name()
            ),
            Some(before) if before != *identity => {
                eprintln!(
                    "{} was {before}: restart the node with its new certificate",
                    identity.name()
                );
            }
            _ => {}
        }
    }
    // If all expired on one day, a forgotten renewal would stop the whole cluster at once.
    let (lifetime, count) = (args.lifetime.get(), identities.len() as u32);
    let mut written = FileReport::new(&args.common, dir);
    for (i, identity) in (0..).zip(&identities) {
        written.issue(env, &authority, &identity.into(), lifetime - lifetime / 5 * i / count)?;
    }
    written.finish(json!({}));
    Ok(())
}

/// The nodes with these names, or all nodes if there are no names.
fn nodes_of_topology(file: &Path, names: &[Name], cluster: &Name) -> anyhow::Result<Vec<Identity>> {
    let topology = Topology::load(file)?;
    check_cluster(file, &topology, cluster)?;
    if names.is_empty() {
        return Ok(topology.nodes.iter().map(|node| topology.identity(node)).collect());
    }
    let identity = |name: &Name| match topology.node(name) {
        Some(node) => Ok(topology.identity(node)),
        None => bail!(
            "{} has no node {name}: add it there, or set --datacenter and --roles",
            file.display()
        ),
    };
    names.iter().map(identity).collect()
}

fn check_cluster(file: &Path, topology: &Topology, cluster: &Name) -> anyhow::Result<()> {
    ensure!(
        topology.cluster == *cluster,
        "{} is the topology of cluster {}, but the certificate authority is that of cluster \
         {cluster}",
        file.display(),
        topology.cluster
    );
    Ok(())
}

/// The files of an identity have its name.
fn check_name(name: &Name) -> anyhow::Result<()> {
    match name.as_str() {
        "ca" => bail!("\"ca\" is the name of the certificate authority: choose another one"),
        _ => Ok(()),
    }
}

fn client(env: &Env, args: Client) -> anyhow::Result<()> {
    check_name(&args.name)?;
    let dir = &args.common.dir();
    let authority = Authority::load(dir)?;
    let before = principal_in(dir, &args.name)?;
    if let Some(Principal { identity: node @ Identity::Node { .. }, .. }) = &before {
        bail!(
            "{}/{}.pem is the certificate of a node ({node}): choose another name, or another \
             directory with --certs",
            dir.display(),
            args.name
        );
    }

    let name = &args.name;
    let old_role = before.as_ref().and_then(|client| client.identity.client_role());
    let role = args.role.or(old_role).unwrap_or(ClientRole::Reader);
    let named_before =
        before.clone().filter(|client| !client.has_implied_grant()).map(|client| client.grant);
    let grant = args.databases.grant().or(named_before).unwrap_or_else(|| Grant::of_role(role));
    let principal = Principal {
        identity: Identity::client(authority.cluster().clone(), name.clone(), role),
        grant,
    };

    let loses_database = |before: &Principal| match (&before.grant, &principal.grant) {
        (_, Grant::All) => false,
        (Grant::All, Grant::Only(_)) => true,
        (Grant::Only(old), Grant::Only(new)) => !old.is_subset(new),
    };
    if old_role > Some(role) || before.as_ref().is_some_and(loses_database) {
        check_is_revoked(env, dir, name)?;
    }

    let mut written = FileReport::new(&args.common, dir);
    written.issue(env, &authority, &principal, args.lifetime.get())?;
    if let Some(old_role) = old_role.filter(|old_role| *old_role != role) {
        eprintln!("{name} had the role {old_role}, and has the role {role} now");
    }
    eprintln!("{name} may use {}", principal.grant);
    written.finish(json!({ "databases": databases::document(&principal.grant) }));
    Ok(())
}

/// Fails unless the certificate of a name is revoked, or has expired.
fn check_is_revoked(env: &Env, dir: &Path, name: &Name) -> anyhow::Result<()> {
    let file = format!("{name}.pem");
    let is_void = |report: &CertificateReport| {
        matches!(report.usable, Err(CertError::Revoked { .. }))
            || report.not_after < env.unix_time()
    };
    if beam_certs::inspect(env, dir)?.iter().any(|report| report.file == file && is_void(report)) {
        return Ok(());
    }
    bail!(
        "each copy of the present certificate of {name} would keep its greater rights: first run \
         `beam cert revoke {name}`"
    )
}

fn revoke(env: &Env, args: Revoke) -> anyhow::Result<()> {
    let dir = &args.common.dir();
    let authority = Authority::load(dir)?;
    if let Some(name) = args.names.iter().find(|name| name.as_str() == "ca") {
        bail!("\"{name}\" is the certificate authority: replace it with `beam cert ca --roll`");
    }
    let what = args
        .names
        .into_iter()
        .map(Revoked::Name)
        .chain(args.serial.into_iter().map(Revoked::Serial));
    let mut list = Revocations::load(dir)?;
    let mut revoked = Vec::new();
    for what in what {
        revoked.push(what.to_string());
        list.add([authority.revoke(env, what)?]);
    }
    list.save(dir)?;
    eprintln!(
        "run `beam cert renew --publish`, or copy this file into the certificate directory of any \
         running node"
    );
    eprintln!(
        "all nodes apply it within a minute; then issue new keys, with `beam cert renew NAME`"
    );
    let mut written = FileReport::new(&args.common, dir);
    written.add(None, &["revoked.txt"]);
    written.finish(json!({ "revoked": revoked }));
    Ok(())
}

/// Reports the files that a command writes: each one at once, or all in one JSON document.
struct FileReport<'a> {
    output: Output,
    dir: &'a Path,
    files: Vec<String>,
    identities: Vec<String>,
}

impl<'a> FileReport<'a> {
    fn new(common: &Common, dir: &'a Path) -> FileReport<'a> {
        FileReport { output: common.output, dir, files: Vec::new(), identities: Vec::new() }
    }

    /// Writes a new key with its certificate.
    fn issue(
        &mut self,
        env: &Env,
        by: &Authority,
        to: &Principal,
        lifetime: Duration,
    ) -> anyhow::Result<()> {
        by.issue_to(env, to, lifetime)?.save(self.dir)?;
        let identity = &to.identity;
        let name = identity.name();
        self.add(Some(&identity.to_string()), &[&format!("{name}.pem"), &format!("{name}.key")]);
        Ok(())
    }

    fn add(&mut self, identity: Option<&str>, files: &[&str]) {
        if let Some(identity) = identity {
            eprintln!("{identity}");
            self.identities.push(identity.to_owned());
        }
        for file in files {
            let path = self.dir.join(file).display().to_string();
            if self.output == Output::Table {
                println!("{path}");
            }
            self.files.push(path);
        }
    }

    /// `document` has the keys that only this command reports.
    fn finish(self, mut document: Value) {
        if self.output == Output::Json {
            document["version"] = 1.into();
            document["files"] = self.files.into();
            document["identities"] = self.identities.into();
            println!("{document:#}");
        }
    }
}

fn show(env: &Env, args: Show) -> anyhow::Result<()> {
    let dir = args.common.dir();
    let found = inspect_renewed(env, &dir, Some(args.state.as_ref().unwrap_or(&dir)))?;
    let state = |at: &CertificateReport| {
        at.usable.as_ref().map_or_else(|e| e.to_string(), |()| "ok".into())
    };
    let grant = |at: &CertificateReport| {
        let client =
            at.principal.as_ref().filter(|principal| principal.identity.client_role().is_some());
        client.map(|client| client.grant.clone())
    };
    match args.common.output {
        Output::Table => {
            let mut table = Table::new();
            table.load_style(presets::NOTHING).set_header([
                "FILE",
                "NAMES",
                "VALID UNTIL",
                "STATE",
                "DATABASES",
            ]);
            for at in &found {
                let databases = grant(at).as_ref().map(databases::cell).unwrap_or_default();
                table.add_row([
                    at.file.clone(),
                    at.names.clone(),
                    at.valid().1,
                    state(at),
                    databases,
                ]);
            }
            println!("{table}");
        }
        Output::Json => {
            let certificates: Vec<_> = found
                .iter()
                .map(|at| {
                    json!({
                        "file": at.file,
                        "names": at.names,
                        "databases": grant(at).as_ref().map(databases::document),
                        "authority": at.is_authority,
                        "issuer": if at.issuer == Issuer::Beam { "beam" } else { "outside" },
                        "serial": at.serial,
                        "not_before_unix_s": at.not_before.as_secs(),
                        "not_after_unix_s": at.not_after.as_secs(),
                        "usable": at.usable.is_ok(),
                        "state": state(at),
                    })
                })
                .collect();
            println!(
                "{}",
                serde_json::to_string_pretty(
                    &json!({ "version": 1, "certificates": certificates })
                )?
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
