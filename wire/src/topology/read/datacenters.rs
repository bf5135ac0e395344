//! The `[[datacenter]]` tables of `topology.toml`.

use crate::identity::Role;
use crate::ids::Name;
use crate::topology::Node;
use crate::topology::fault::Faults;
use crate::topology::table::{Located, Section};

/// The datacenters of a file. Witnesses and read regions have the position of the key that declares
/// them.
#[derive(Default)]
pub(super) struct Datacenters {
    pub all: Vec<Located<Name>>,
    pub witnesses: Vec<Located<Name>>,
    pub read_regions: Vec<Located<Name>>,
}

pub(super) fn datacenters(faults: &Faults<'_>, root: &mut Section<'_>) -> Datacenters {
    let mut found = Datacenters::default();
    for mut section in root.sections("datacenter") {
        let name = section.required::<Name>("name");
        let [witness, read_region] =
            ["witness", "read_region"].map(|key| section.boolean(key).filter(|set| set.value));
        section.end();
        let Some(name) = name else { continue };
        if found.all.iter().any(|other| other.value == name.value) {
            faults.add(&name.span, format!("duplicate datacenter {}", name.value));
            continue;
        }
        let at = |key: Located<bool>| Located { value: name.value.clone(), span: key.span };
        match (witness, read_region) {
            (Some(_), Some(key)) => {
                faults.add(
                    &key.span,
                    "a witness votes and a read region does not: set only one of the two keys",
                );
            }
            (Some(key), None) => found.witnesses.push(at(key)),
            (None, Some(key)) => found.read_regions.push(at(key)),
            (None, None) => {}
        }
        found.all.push(name);
    }
    found
}

pub(super) fn check_witnesses(faults: &Faults<'_>, witnesses: &[Located<Name>], nodes: &[Node]) {
    for Located { value: witness, span } in witnesses {
        if let Some(node) =
            nodes.iter().find(|node| node.datacenter == *witness && node.roles != [Role::Log])
        {
            let name = &node.name;
            let message = format!(
                "a witness has only log nodes, but {name} is a view or api node in {witness}: \
                 move that node, or remove `witness`"
            );
            faults.add(span, message);
        }
    }
}

pub(super) fn check_read_regions(
    faults: &Faults<'_>,
    read_regions: &[Located<Name>],
    nodes: &[Node],
) {
    let votes = |node: &Node| {
        node.has_role(Role::Log) && read_regions.iter().all(|dc| dc.value != node.datacenter)
    };
    if let Some(first) = read_regions.first().filter(|_| !nodes.iter().any(votes)) {
        faults.add(
            &first.span,
            "a read region has no vote: add a log node to a datacenter that is not a read region",
        );
    }
}
