//! Each rule of writing, through each route.

use super::routes::{Insert, ROUTES, Route};
use super::setup::{Clients, OWNER, Quad, Setup, WRITER};
use anyhow::{Context, Result, ensure};
use beam_client::{
    Client, ClientError, Position, SETTINGS_GRAPH, SHAPES_GRAPH, Subset, UNION_GRAPH, Writer,
};
use beam_tests::name;
use beam_wire::Code;

#[derive(Clone, Copy, Debug)]
enum Rule {
    OneIdCommitsOnce,
    HistoryNamesTheWriter,
    OnlyAdminsWriteSettings,
    OnlyAdminsWriteShapes,
    UnionGraphTakesNoInsert,
    ViolationChangesNothing,
    ConformingWriteCommits,
}

/// These rules are checked without shapes, and again with them. The last one leaves facts in the
/// shapes graph.
const ALWAYS: [Rule; 5] = [
    Rule::OneIdCommitsOnce,
    Rule::HistoryNamesTheWriter,
    Rule::UnionGraphTakesNoInsert,
    Rule::OnlyAdminsWriteSettings,
    Rule::OnlyAdminsWriteShapes,
];

const UNDER_SHAPES: [Rule; 2] = [Rule::ViolationChangesNothing, Rule::ConformingWriteCommits];

#[test]
fn each_rule_holds_on_each_route() {
    Setup::default().run(async |clients| {
        let without_shapes = failures(&clients, &ALWAYS).await;

        clients.store_shapes().await?;
        let mut with_shapes = failures(&clients, &UNDER_SHAPES).await;
        with_shapes.extend(failures(&clients, &ALWAYS).await);

        let all_hold = without_shapes.is_empty() && with_shapes.is_empty();
        ensure!(all_hold, "without shapes: {without_shapes:#?}\nwith shapes: {with_shapes:#?}");
        Ok(())
    });
}

async fn failures(clients: &Clients, rules: &[Rule]) -> Vec<String> {
    let mut failures = Vec::new();
    for &rule in rules {
        for route in ROUTES {
            if let Some(reason) = why_impossible(rule, route) {
                println!("{rule:?} by {route:?} cannot exist: {reason}");
            } else if let Err(error) = Box::pin(check(clients, rule, route)).await {
                failures.push(format!("{rule:?} by {route:?}: {error:#}"));
            }
        }
    }
    failures
}

fn why_impossible(rule: Rule, route: Route) -> Option<&'static str> {
    match (rule, route) {
        (
            Rule::OneIdCommitsOnce,
            Route::Write | Route::Load | Route::Revert | Route::Open | Route::OpenAtReadCommitted,
        ) => Some("each call draws a new id"),
        (Rule::UnionGraphTakesNoInsert, Route::Revert) => {
            Some("the union graph never had a fact to bring back")
        }
        _ => None,
    }
}

async fn check(clients: &Clients, rule: Rule, route: Route) -> Result<()> {
    let graph = match rule {
        Rule::OnlyAdminsWriteSettings => SETTINGS_GRAPH,
        Rule::OnlyAdminsWriteShapes => SHAPES_GRAPH,
        Rule::UnionGraphTakesNoInsert => UNION_GRAPH,
        _ => "urn:g",
    };
    let subject = clients.new_iri();
    let quad = Quad::new(&subject, OWNER, "urn:ann", Some(graph));
    let insert = Insert::prepare(clients, route, &quad).await.context("preparing the write")?;
    let case = Case { clients, quad, insert };

    match rule {
        Rule::OneIdCommitsOnce => case.commits_once().await,
        Rule::HistoryNamesTheWriter => case.names_the_writer().await,
        Rule::OnlyAdminsWriteSettings | Rule::OnlyAdminsWriteShapes => {
            let error = case.refusal(&clients.writer).await?;
            ensure!(error.code() == Some(Code::Denied), "{error:?}");
            case.commits(&clients.admin).await
        }
        Rule::UnionGraphTakesNoInsert => {
            let error = case.refusal(&clients.admin).await?;
            ensure!(error.code() == Some(Code::Invalid), "{error:?}");
            Ok(())
        }
        Rule::ViolationChangesNothing => {
            clients.insert(&[Quad::new(&subject, OWNER, "urn:bob", None)]).await?;
            let error = case.refusal(&clients.writer).await?;
            ensure!(matches!(error, ClientError::Violation(_)), "{error:?}");
            Ok(())
        }
        Rule::ConformingWriteCommits => case.commits(&clients.writer).await,
    }
}

/// A new fact, and the write that inserts it.
struct Case<'a> {
    clients: &'a Clients,
    quad: Quad,
    insert: Insert,
}

impl Case<'_> {
    async fn commits_once(&self) -> Result<()> {
        self.commits(&self.clients.writer).await?;
        self.clients.delete(std::slice::from_ref(&self.quad)).await?;

        self.insert.send(&self.clients.writer).await.context("repeating the write")?;
        ensure!(!self.clients.has(&self.quad).await?, "the write was applied twice");
        Ok(())
    }

    async fn names_the_writer(&self) -> Result<()> {
        self.commits(&self.clients.writer.on_behalf_of(name("ann"))).await?;

        let subset = Subset { graph: None, subject: Some(self.quad.triple[0].clone()) };
        let history = self.clients.admin.history(None, Position::Latest, &subset, 1).await?;
        let newest = history.transactions.first().context("the history lacks the write")?;
        let expected = Writer { client: name(WRITER), user: Some(name("ann")) };
        ensure!(newest.writer == Some(expected), "{newest:?}");
        Ok(())
    }

    async fn commits(&self, client: &Client) -> Result<()> {
        self.insert.send(client).await?;
        ensure!(self.clients.has(&self.quad).await?, "the committed fact is missing");
        Ok(())
    }

    /// The error of the write, which must change nothing and leave no receipt.
    async fn refusal(&self, client: &Client) -> Result<ClientError> {
        let data = self.clients.data().await?;
        let system_facts = self.clients.system_facts().await?;

        let error = self.insert.send(client).await.err().context("the write was accepted")?;
        ensure!(self.clients.data().await? == data, "the refused write has changed the data");
        ensure!(
            self.clients.system_facts().await? == system_facts,
            "the refused write has changed a system graph"
        );
        Ok(error)
    }
}
