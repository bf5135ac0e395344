//! `beam topology check`: reports the errors and the warnings of a topology file. It asks no node,
//! and no DNS server.

use super::summary;
use crate::client::connection::topology_at;
use crate::options::report::Output;
use anyhow::Result;
use beam_wire::topology::{Fault, Node, Topology, TopologyError};
use serde_json::{Value, json};
use std::path::Path;

pub fn run(file: &Path, output: Output) -> Result<()> {
    match output {
        Output::Table => print_text(file),
        Output::Json => print_json(file),
    }
}

fn print_text(file: &Path) -> Result<()> {
    let topology = topology_at(file)?;
    for warning in topology.warnings() {
        eprintln!("warning: {warning}");
    }
    println!("{}: {}", file.display(), summary(&topology));
    Ok(())
}

/// An invalid file has a document, too. The command fails after it is printed.
fn print_json(file: &Path) -> Result<()> {
    let loaded = Topology::load(file);
    let faults = match &loaded {
        Ok(_) => &[][..],
        Err(TopologyError::Faulty { faults, .. }) => faults,
        Err(TopologyError::Unreadable { .. }) => return Ok(loaded.map(drop)?),
    };
    let topology = loaded.as_ref().ok();
    let document = json!({
        "version": 1,
        "file": file.display().to_string(),
        "valid": topology.is_some(),
        "errors": Vec::from_iter(faults.iter().map(fault)),
        "warnings": topology.map(Topology::warnings).unwrap_or_default(),
        "cluster": topology.map(|topology| &topology.cluster),
        "datacenters": Vec::from_iter(topology.iter().flat_map(|topology| &topology.datacenters)),
        "nodes": Vec::from_iter(topology.iter().flat_map(|topology| &topology.nodes).map(node)),
    });
    println!("{}", serde_json::to_string_pretty(&document)?);
    Ok(loaded.map(drop)?)
}

fn fault(Fault { line, column, message }: &Fault) -> Value {
    json!({ "line": line, "column": column, "message": message })
}

fn node(node: &Node) -> Value {
    json!({
        "name": node.name,
        "datacenter": node.datacenter,
        "roles": Vec::from_iter(node.roles.iter().map(|role| role.as_str())),
        "address": node.address().to_string(),
        "bind": node.bind().to_string(),
    })
}
