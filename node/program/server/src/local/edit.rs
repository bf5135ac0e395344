//! Adds and removes a datacenter in the text of a topology. The rest of the text stays as it is,
//! with its comments.

use super::template::{Kind, Machine};
use anyhow::{Result, ensure};
use beam_wire::Name;
use beam_wire::topology::Topology;

/// The text with another machine. `topology` is what the text says.
pub fn with_machine(
    text: &str,
    topology: &Topology,
    machine: &Machine,
    kind: Kind,
) -> Result<String> {
    let name = &machine.datacenter;
    ensure!(
        !topology.datacenters.contains(name),
        "it has a datacenter `{name}` already: choose another name"
    );
    let text = format!("{}\n{}", text.trim_end(), machine.tables_of(kind));
    Topology::parse(&text, "the new topology")?;
    Ok(text)
}

/// The text without a datacenter, its nodes and its links. `topology` is what the text says.
pub fn without_datacenter(text: &str, topology: &Topology, name: &Name) -> Result<String> {
    let known: Vec<&str> = topology.datacenters.iter().map(Name::as_str).collect();
    ensure!(
        topology.datacenters.contains(name),
        "it has no datacenter `{name}`: choose one of {}",
        known.join(", ")
    );
    ensure!(known.len() > 1, "`{name}` is its only datacenter");
    ensure!(
        topology.log.preferred.as_ref() != Some(name),
        "`{name}` is the preferred datacenter of the leader: first name another one in [log] \
         preferred"
    );
    // The tables of each kind are in the order of the topology.
    let mut datacenters = topology.datacenters.iter().map(|other| other == name);
    let mut nodes = topology.nodes.iter().map(|node| node.datacenter == *name);
    let mut links =
        topology.links.iter().map(|link| link.between.0 == *name || link.between.1 == *name);
    let mut is_removed = |table: &String| match header(table).as_deref() {
        Some("[[datacenter]]") => datacenters.next() == Some(true),
        Some("[[node]]") => nodes.next() == Some(true),
        Some("[[link]]") => links.next() == Some(true),
        _ => false,
    };
    let rest: String = tables(text).into_iter().filter(|table| !is_removed(table)).collect();

    let mut expected = topology.clone();
    expected.remove_datacenter(name);
    ensure!(
        Topology::parse(&rest, "the new topology")? == expected,
        "its tables are not written as [[datacenter]], [[node]] and [[link]]: remove those of \
         `{name}` with an editor"
    );
    Ok(rest)
}

/// Splits a text before each table. Comments and empty lines above a table belong to it.
fn tables(text: &str) -> Vec<String> {
    let (mut tables, mut current, mut above) = (Vec::new(), String::new(), String::new());
    for line in text.split_inclusive('\n') {
        above += line;
        let line = line.trim();
        if line.starts_with('[') {
            tables.push(std::mem::take(&mut current));
        }
        if !line.is_empty() && !line.starts_with('#') {
            current += &std::mem::take(&mut above);
        }
    }
    tables.extend([current, above]);
    tables
}

/// The header of a table, without spaces.
fn header(table: &str) -> Option<String> {
    let line = table.lines().find(|line| line.trim_start().starts_with('['))?;
    Some(line.split('#').next()?.split_whitespace().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXAMPLE: &str = include_str!("../../../../../topology.toml");

    fn parse(text: &str) -> Topology {
        Topology::parse(text, "topology.toml").unwrap()
    }

    fn without(text: &str, name: &str) -> Result<String, String> {
        without_datacenter(text, &parse(text), &name.parse().unwrap())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_machine_comes_and_goes_without_a_trace() {
        let machine = Machine {
            datacenter: "fr".parse().unwrap(),
            address: "127.0.0.1:9100".parse().unwrap(),
        };
        for (kind, nodes, voters) in
            [(Kind::Full, 21, 4), (Kind::Witness, 19, 4), (Kind::ReadRegion, 21, 3)]
        {
            let text = with_machine(EXAMPLE, &parse(EXAMPLE), &machine, kind).unwrap();
            let added = parse(&text);
            assert_eq!(
                (added.nodes.len(), added.voters().count(), added.warnings().len()),
                (nodes, voters, 0)
            );
            assert!(
                with_machine(&text, &added, &machine, kind)
                    .unwrap_err()
                    .to_string()
                    .contains("`fr` already")
            );
            assert_eq!(without(&text, "fr").unwrap(), EXAMPLE);
        }
    }

    #[test]
    fn a_datacenter_goes_with_its_links_unless_the_file_needs_it() {
        let rest = parse(&without(EXAMPLE, "or").unwrap());
        assert_eq!((rest.datacenters.len(), rest.nodes.len(), rest.links.len()), (2, 12, 1));
        assert!(
            without(EXAMPLE, "va")
                .unwrap_err()
                .contains("first name another one in [log] preferred")
        );
        assert!(without(EXAMPLE, "uk").unwrap_err().contains("choose one of va, or, ie"));
        let inline = "cluster = \"c\"\ndatacenter = [{ name = \"a\" }, { name = \"b\" }]\n";
        assert!(without(inline, "b").unwrap_err().contains("with an editor"));
    }
}
