//! `beam cert request`: asks another certificate authority for the certificate of a node or client.

use super::{Common, Databases, check_name, nodes_of_topology};
use crate::options::report::Output;
use anyhow::{Context, Result, bail, ensure};
use beam_certs::{Request, TrustDomain};
use beam_wire::database::Principal;
use beam_wire::topology::Topology;
use beam_wire::{ClientRole, Identity, Name, Role};
use serde_json::json;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A node of the topology, or the name of a client
    name: Name,
    /// The permissions of a client: reader, writer or admin
    #[arg(long, conflicts_with = "datacenter")]
    role: Option<ClientRole>,
    #[command(flatten)]
    databases: Databases,
    /// The datacenter of a node that is not in the topology
    #[arg(long, requires = "roles")]
    datacenter: Option<Name>,
    /// The roles of a node that is not in the topology: log, view, api
    #[arg(long, requires = "datacenter", value_delimiter = ',')]
    roles: Vec<Role>,
    /// The name of the cluster; by default that of the topology
    #[arg(long)]
    cluster: Option<Name>,
    /// Ask for the identity spiffe://DOMAIN/beam/CLUSTER/...; all nodes and clients need the same
    /// domain
    #[arg(long, value_name = "DOMAIN")]
    trust_domain: Option<TrustDomain>,
    #[command(flatten)]
    common: Common,
}

pub fn run(args: &Args) -> Result<()> {
    check_name(&args.name)?;
    let dir = args.common.certs.clone().unwrap_or_else(|| "certs".into());
    let request = Request::create(&dir, &principal(args)?, args.trust_domain.as_ref())?;
    let key = request.key_file.display().to_string();
    eprintln!("{}", request.uri);
    eprintln!(
        "{} {key}",
        if request.is_key_new { "created the key" } else { "the request is for the existing key" }
    );
    let certificate = request.key_file.with_extension("pem");
    eprintln!(
        "save the signed certificate as {}, followed by its intermediates",
        certificate.display()
    );

    match args.common.output {
        Output::Table => print!("{}", request.pem),
        Output::Json => {
            let document = json!({
                "version": 1,
                "identity": request.uri,
                "key": key,
                "key_created": request.is_key_new,
                "request": request.pem,
            });
            println!("{document:#}");
        }
    }
    Ok(())
}

fn principal(args: &Args) -> Result<Principal> {
    let identity = identity(args)?;
    let Some(grant) = args.databases.grant() else { return Ok(identity.into()) };
    ensure!(
        identity.client_role().is_some(),
        "{} is a node, and only a client has databases: omit --database and --all-databases",
        args.name
    );
    Ok(Principal { identity, grant })
}

fn identity(args: &Args) -> Result<Identity> {
    let Args { name, common: Common { topology: file, .. }, .. } = args;
    let cluster = match &args.cluster {
        Some(cluster) => cluster.clone(),
        None => Topology::load(file).context("set --cluster or --topology")?.cluster,
    };
    if let Some(datacenter) = &args.datacenter {
        return Ok(Identity::node(cluster, datacenter.clone(), name.clone(), args.roles.clone()));
    }

    let is_node = Topology::load(file).is_ok_and(|topology| topology.node(name).is_some());
    match (args.role, is_node) {
        (Some(role), false) => Ok(Identity::client(cluster, name.clone(), role)),
        (Some(_), true) => {
            bail!("{name} is a node of {}: omit --role, or choose another name", file.display())
        }
        (None, true) => {
            Ok(nodes_of_topology(file, std::slice::from_ref(name), &cluster)?.remove(0))
        }
        (None, false) => bail!(
            "{} has no node {name}: set --role for a client, or --datacenter and --roles for a \
             node",
            file.display()
        ),
    }
}
