//! Runs the commands of docs/recover/restore.md, which it reads from that page.

use super::single_node::SingleNode;
use crate::inputs::read_source;
use crate::processes::{await_exit, error_of, fails, succeeds, text};
use beam_client::SHAPES_GRAPH;
use beam_testbed::Process;
use std::collections::BTreeSet;
use std::process::Output;
use std::sync::LazyLock;

static PAGE: LazyLock<String> = LazyLock::new(|| read_source("docs/recover/restore.md"));
const SAVED: [&str; 2] = ["diverged/default.rdfp", "diverged/databases.json"];
const PATCH: &str = "diverged.rdfp";

#[test]
fn a_fail_over_and_back_loses_no_write() {
    let bucket = tempfile::tempdir().unwrap();
    let variables = [("URL".into(), format!("file://{}", bucket.path().display()))];
    let [follow] = commands("Fail over to another site, and back");
    let [export, apply] = commands("3. Save the writes of the old site");

    let mut first = SingleNode::new(&variables);
    first.start("");
    let writer = first.start_writer("beam backup $URL --follow");
    let address =
        "GRAPH <urn:people> { <urn:ann> <urn:address> [ <urn:city> 'Cork' ; <urn:zip> 1 ] }";
    succeeds(&first.update("--archived", &format!("INSERT DATA {{ [] <urn:p> 1 . {address} }}")));
    let mut second = SingleNode::new(&variables);
    second.start_by(follow);
    second.has("1");
    fails(&first.shell(export), 1, &["shows no successor"]);

    drop(writer);
    let at_fork = first.facts();
    write_while_cut_off(&first);
    let mut expected = first.facts();
    first.node = None;

    let writer = second.promote();
    succeeds(&second.update("--archived", "INSERT DATA { [] <urn:p> 3 }"));
    expected.extend(second.facts().difference(&at_fork).cloned());

    first.fence();
    succeeds(&first.shell(export));
    succeeds(&second.shell("mkdir diverged"));
    SAVED.iter().for_each(|file| first.send(file, &second));
    succeeds(&second.shell(apply));
    second.has("1 2 3");
    assert!(second.facts() == expected, "the successor lacks changes of one site");
    without_history(&first, &variables);

    let [move_away, follow] = commands("4. Make the old site a standby");
    first.node = None;
    succeeds(&first.shell(move_away));
    first.start_by(follow);
    first.has("1 2 3");

    let [archive] = commands("5. Fail back");
    drop(writer);
    succeeds(&second.update("", "INSERT DATA { [] <urn:p> 4 }"));
    succeeds(&second.shell(archive));
    let _writer = first.promote();
    first.has("1 2 3 4");
    second.fence();
    assert!(succeeds(&second.run("backup diverged")).ends_with("TX .\nTC .\n"));
    assert!(first.facts() == second.facts(), "the sites differ");
    succeeds(&first.update("--archived", "INSERT DATA { [] <urn:p> 5 }"));
}

/// Changes an old blank node, the settings and the shapes, and adds more than fits into one entry.
fn write_while_cut_off(site: &SingleNode) {
    let relocate = "WITH <urn:people> DELETE { ?a <urn:city> ?c } INSERT { ?a <urn:city> \
                    'Os\\nlo'@no } WHERE { ?a <urn:city> ?c }";
    succeeds(&site.update("", "INSERT DATA { [] <urn:p> 2 }"));
    succeeds(&site.update("", relocate));
    succeeds(&site.run("config set prefix.ex http://example.org/"));

    let lines = Vec::from_iter(
        (0..3000).map(|number| format!("_:n{number} <urn:text> \"{number:0>500}\" _:graph .")),
    );
    site.home.write("large.nq", lines.join("\n"));
    succeeds(&site.run("load large.nq"));

    let shape =
        "ex:S sh:targetNode <urn:ann> ; sh:property [ sh:path <urn:address> ; sh:maxCount 1 ]";
    succeeds(&site.update("", &format!("INSERT DATA {{ GRAPH <{SHAPES_GRAPH}> {{ {shape} }} }}")));
}

/// The difference of two exports has the same rows as the patch of an old site.
fn without_history(old: &SingleNode, variables: &[(String, String)]) {
    let patch = old.home.read(SAVED[0]);
    let fork = patch.split([' ', ',']).find(|word| word.starts_with("1.")).unwrap();
    let [follow, rest @ ..] = commands::<8>("If the fork is older than the history");
    let (exports, comparison) = rest.split_at(3);

    let mut past = SingleNode::new(variables);
    past.start_by(&follow.replace("$FORK", fork));
    past.has("1");
    for (site, file) in [(&past, "fork.nq"), (old, "old.nq")] {
        succeeds(&site.shell(&exports.join("\n").replace("$FILE", file)));
    }
    old.send("old.nq", &past);
    succeeds(&past.shell(&comparison.join("\n")));
    // An export writes a blank node without angle brackets.
    let as_exported =
        |word: &str| word.trim_matches(|c| word.starts_with("<_:") && "<>".contains(c)).to_owned();
    let rows =
        patch.lines().skip(1).map(|row| Vec::from_iter(row.split(' ').map(as_exported)).join(" "));
    assert!(
        BTreeSet::from_iter(past.home.read(PATCH).lines().map(String::from)) == rows.collect(),
        "the patches differ"
    );
}

/// The commands under a heading of the page.
fn commands<const N: usize>(heading: &str) -> [&'static str; N] {
    let (_, rest) = PAGE.split_once(&format!("# {heading}\n")).expect(heading);
    let section = rest.lines().take_while(|line| !line.starts_with("##"));
    Vec::from_iter(section.filter_map(|line| line.strip_prefix("    "))).try_into().expect(heading)
}

impl SingleNode {
    /// Returns the writer.
    fn promote(&mut self) -> Process {
        let [node, writer] = commands("1. Promote the standby");
        self.start_by(node);
        self.start_writer(writer)
    }

    fn fence(&mut self) {
        let [node, writer] = commands("2. Fence the old site");
        self.start_by(node);
        fails(&self.run("backup diverged"), 1, &["is not fenced", "--since"]);
        await_exit(&mut self.spawn(writer));
        let refused = self.update("", "INSERT DATA { [] <urn:p> 9 }");
        assert!(error_of(&refused).contains("fenced"), "{refused:?}");
        fails(&self.run("query ASK{}"), 4, &["is fenced", "`recent`"]);
        fails(&self.run("query ASK{} --at -0s"), 4, &["is fenced"]);
    }

    fn start_by(&mut self, line: &str) {
        self.node = None;
        self.node = Some(self.spawn(line));
        self.home.run_until_success("query --at recent ASK{?s?p?o}");
    }

    fn start_writer(&self, line: &str) -> Process {
        let writer = self.spawn(line);
        self.await_backup();
        writer
    }

    /// The data, the shapes and the settings, with the labels of their blank nodes.
    fn facts(&self) -> BTreeSet<String> {
        let at =
            if text(&self.run("query ASK{}")).contains("fenced") { "recent" } else { "latest" };
        let exports =
            format!("beam export --at {at}; beam export --at {at} --graph urn:beam:config");
        succeeds(&self.shell(&exports)).lines().map(str::to_owned).collect()
    }

    fn send(&self, file: &str, to: &SingleNode) {
        to.home.write(file, self.home.read(file));
    }

    fn spawn(&self, line: &str) -> Process {
        Process::spawn(&mut self.home.shell(&format!("exec {line}"))).unwrap()
    }

    fn shell(&self, lines: &str) -> Output {
        self.home.shell(lines).output().unwrap()
    }
}
