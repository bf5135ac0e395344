//! What a caller may do. Routes name a right or a graph, and never look at a role.

use crate::access::Caller;
use crate::http::problem::Problem;
use beam_client::{GraphSet, SETTINGS_GRAPH, SHAPES_GRAPH};
use beam_engine::graph_name;
use beam_wire::database::Grant;
use beam_wire::probe::{Bug, is_planted};
use beam_wire::{ClientRole, DatabaseName, Term};

/// A right that is not about one graph of the caller's choice.
#[derive(Clone, Copy, Debug)]
pub enum Right {
    /// To learn what depends on the facts of all graphs.
    ReadAll,
    /// To see the prefixes of the database, which come with uploads into any graph.
    ReadPrefixes,
    /// To send a write at all. Even one that changes no fact can store a receipt.
    Write,
    /// To change what all users share, such as the prefixes that an upload adds.
    WriteAll,
    ChangeSettings,
    ChangeShapes,
    /// To store IRIs and language tags that RDF does not allow.
    KeepOddTerms,
    /// To read earlier versions, and the history.
    ReadPast,
    /// To read a dropped database at the versions before its drop.
    ReadDropped,
    /// To see metrics and the state of the cluster.
    Monitor,
    /// To see there how many facts all databases have together.
    CountAllFacts,
    /// To see and cancel the queries of others, whose texts may quote any graph, and to stop
    /// datacenters.
    Operate,
    /// To create and drop databases.
    ManageDatabases,
}

impl Caller {
    pub fn has(&self, right: Right) -> bool {
        self.require(right).is_ok()
    }

    pub fn require(&self, right: Right) -> Result<(), Problem> {
        let graph = |iri: &str| Term::Iri(iri.to_owned());
        match right {
            Right::ReadAll => self.check_all("read", self.read.as_ref()),
            Right::ReadPrefixes => {
                self.check_graph("read", self.read.as_ref(), Some(&graph(SETTINGS_GRAPH)))
            }
            Right::Write => {
                self.check_role(ClientRole::Writer)?;
                let is_empty = |graphs: &GraphSet| *graphs == GraphSet::default();
                if self.read.iter().chain(&self.write).any(is_empty) {
                    return Err(Problem::denied(format!("{self} may not write any graph")));
                }
                Ok(())
            }
            Right::WriteAll => {
                self.require(Right::Write)?;
                self.check_all("write", self.write.as_ref().or(self.read.as_ref()))
            }
            Right::ChangeSettings => self.may_write(Some(&graph(SETTINGS_GRAPH))),
            Right::ChangeShapes => self.may_write(Some(&graph(SHAPES_GRAPH))),
            Right::KeepOddTerms => self.check_role(ClientRole::Admin),
            Right::ReadPast | Right::Monitor if self.is_anonymous() => Err(self.only_reads()),
            Right::ReadPast => Ok(()),
            Right::ReadDropped => self.check_cluster_admin(),
            Right::Monitor | Right::CountAllFacts if self.monitor => Ok(()),
            Right::CountAllFacts => self.check_all_databases(),
            Right::Monitor if self.is_confined => self.check_all_databases(),
            Right::Monitor if self.has(Right::ReadAll) => Ok(()),
            Right::Monitor => self.check_role(ClientRole::Admin),
            Right::Operate => {
                self.check_cluster_admin()?;
                self.require(Right::ReadAll)
            }
            Right::ManageDatabases => {
                self.require(Right::Operate)?;
                self.require(Right::WriteAll)
            }
        }
    }

    /// Refuses a database as if it did not exist. An anonymous caller is asked for a token instead,
    /// also if it does not exist: some clients send theirs only then.
    pub fn may_use(&self, database: &DatabaseName) -> Result<(), Problem> {
        if self.databases.allows(database) {
            return Ok(());
        }
        if self.is_anonymous() {
            return Err(Problem::denied(format!("there is no public database `{database}`")));
        }
        Err(Problem::no_database(database))
    }

    /// The graph of the settings also has the receipts of recent writes, with the names of their
    /// files. So it is not among "all graphs" for an anonymous caller.
    pub fn check_settings(&self) -> Result<(), Problem> {
        if self.is_anonymous() && self.read.is_none() {
            return Err(Problem::denied(format!(
                "{self} may not read the graph <{SETTINGS_GRAPH}>"
            )));
        }
        Ok(())
    }

    pub fn may_read(&self, graph: Option<&Term>) -> Result<(), Problem> {
        if matches!(graph, Some(Term::Iri(iri)) if iri == SETTINGS_GRAPH) {
            self.check_settings()?;
        }
        if is_planted(Bug::ReadListUnchecked) {
            return Ok(());
        }
        self.check_graph("read", self.read.as_ref(), graph)
    }

    pub fn may_write(&self, graph: Option<&Term>) -> Result<(), Problem> {
        if let Some(Term::Iri(iri)) = graph
            && [SETTINGS_GRAPH, SHAPES_GRAPH].contains(&iri.as_str())
            && self.role < ClientRole::Admin
        {
            let detail =
                format!("{self} may not write <{iri}>: only admins change settings and shapes");
            return Err(Problem::denied(detail));
        }
        self.check_role(ClientRole::Writer)?;
        self.check_graph("write", self.read.as_ref(), graph)?;
        self.check_graph("write", self.write.as_ref(), graph)
    }

    /// The refusal of whatever an anonymous caller may not do.
    pub fn only_reads(&self) -> Problem {
        Problem::denied(format!("{self} is limited to queries and graphs of the present version"))
    }

    fn check_cluster_admin(&self) -> Result<(), Problem> {
        self.check_role(ClientRole::Admin)?;
        self.check_all_databases()
    }

    fn check_all_databases(&self) -> Result<(), Problem> {
        match &self.databases {
            Grant::All => Ok(()),
            some => Err(Problem::denied(format!(
                "this concerns all databases, and {self} has only the {some}"
            ))),
        }
    }

    fn check_role(&self, role: ClientRole) -> Result<(), Problem> {
        if self.role >= role {
            return Ok(());
        }
        if self.is_anonymous() {
            return Err(self.only_reads());
        }
        let own = if self.monitor { "monitor".to_owned() } else { self.role.to_string() };
        Err(Problem::denied(format!("this needs the role {role}, and {self} has the role {own}")))
    }

    fn check_all(&self, verb: &str, allowed: Option<&GraphSet>) -> Result<(), Problem> {
        match allowed {
            None => Ok(()),
            Some(_) => Err(Problem::denied(format!(
                "this concerns all graphs, and {self} may not {verb} them all"
            ))),
        }
    }

    fn check_graph(
        &self,
        verb: &str,
        allowed: Option<&GraphSet>,
        graph: Option<&Term>,
    ) -> Result<(), Problem> {
        if allowed.is_none_or(|allowed| allowed.contains(graph)) {
            return Ok(());
        }
        Err(Problem::denied(format!("{self} may not {verb} {}", graph_name(graph))))
    }
}
