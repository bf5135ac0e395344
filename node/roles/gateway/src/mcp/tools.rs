//! The table of tools, their arguments, and the way from a call to its result.

use super::message::{Fault, Reply};
use super::output::{Finished, ROWS_MAX, beginning};
use super::serve::Mcp;
use super::{describe, query, schema, search, update};
use crate::access::Caller;
use crate::http::body::Response;
use crate::http::problem::Problem;
use crate::pipeline::exchange::Exchange;
use crate::pipeline::read::Session;
use crate::rights::Right;
use beam_wire::Code;
use futures::future::BoxFuture;
use http_body_util::BodyExt;
use serde_json::{Map, Value, json};

/// The message of an error may quote an argument of any length.
const DETAIL_BYTES_MAX: usize = 8 << 10;

const TOOLS: [&Tool; 5] =
    [&schema::TOOL, &search::TOOL, &describe::TOOL, &query::TOOL, &update::TOOL];

/// Something that an assistant can call.
pub struct Tool {
    pub name: &'static str,
    pub title: &'static str,
    /// For the assistant.
    pub description: &'static str,
    /// The first one stands for the call in the audit file and in the list of running queries.
    pub arguments: &'static [Argument],
    pub operation: Operation,
    pub run:
        for<'a> fn(&'a Exchange<'a>, &'a Arguments) -> BoxFuture<'a, Result<Finished, Problem>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Query,
    Update,
}

pub struct Argument {
    pub name: &'static str,
    pub kind: Kind,
    pub description: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    RequiredText,
    Text,
    /// True or false, as the parameter of `/sparql` with the same name.
    Switch,
    /// A number of rows.
    Rows,
    /// An object whose values are strings.
    Texts,
}

pub const AT: Argument = Argument {
    name: "at",
    kind: Kind::Text,
    description: "The version to read: one that a result has named (1.42), a time \
                  (2026-12-26T14:05Z), or a duration before now (-10m). By default the latest.",
};

pub const LANGUAGE: Argument = Argument {
    name: "language",
    kind: Kind::Text,
    description: "The preferred language of labels. By default en.",
};

pub const BINDINGS: Argument = Argument {
    name: "bindings",
    kind: Kind::Texts,
    description: "Values for variables, by their names, as N-Triples writes them: {\"name\": \
                  \"\\\"Ada\\\"@en\", \"node\": \"_:b1\"}. Use it for texts that you did not \
                  write, and for blank nodes of earlier results.",
};

/// The tools that a caller has, as `tools/list` describes them.
pub fn list(caller: &Caller, mcp: Mcp) -> Vec<Value> {
    let may_write = mcp == Mcp::Writes && caller.has(Right::Write);
    TOOLS
        .into_iter()
        .filter(|tool| tool.operation == Operation::Query || may_write)
        .map(Tool::describe)
        .collect()
}

/// Answers `tools/call`.
pub async fn call(
    exchange: &mut Exchange<'_>,
    mcp: Mcp,
    mut parameters: Value,
    reply: &Reply,
) -> Result<Response, Problem> {
    let Some(tool) = TOOLS.into_iter().find(|tool| parameters["name"] == tool.name) else {
        let detail = format!(
            "there is no tool {:.100}: `tools/list` has their names",
            parameters["name"].to_string()
        );
        return Ok(reply.fault(Fault::Parameters(detail)));
    };
    exchange.record.tool(tool.name, parameters["arguments"]["at"].as_str());
    if let Err(refusal) = tool.check_allowed(&exchange.caller, mcp) {
        let mut response = reply
            .fault(Fault::Parameters(format!("there is no tool \"{}\": {refusal}", tool.name)));
        response.extensions_mut().insert(refusal);
        return Ok(response);
    }
    let arguments = match parameters["arguments"].take() {
        Value::Object(given) => Arguments(given),
        Value::Null => Arguments(Map::new()),
        _ => return Ok(reply.fault(Fault::Parameters("`arguments` must be an object".into()))),
    };

    match run(exchange, tool, &arguments, reply).await {
        Ok(response) => Ok(response),
        Err(problem) => Box::pin(failure(exchange, &arguments, problem, reply)).await,
    }
}

async fn run(
    exchange: &mut Exchange<'_>,
    tool: &Tool,
    arguments: &Arguments,
    reply: &Reply,
) -> Result<Response, Problem> {
    let subject = arguments.text(tool.arguments[0].name).unwrap_or_default();
    exchange
        .record
        .text(if tool.operation == Operation::Query { "query" } else { "update" }, subject);
    tool.check(arguments)?;
    arguments.add_parameters(exchange);
    exchange.record.bindings(exchange.parameters.with_prefix('$'));

    let exchange = &*exchange;
    let session = Session::of(exchange)?;
    match tool.operation {
        Operation::Update => {}
        Operation::Query if tool.name == query::TOOL.name => exchange.ticket.set_query(subject),
        Operation::Query => {
            exchange.ticket.set_query(&format!("# MCP: {} {subject:.200}", tool.name))
        }
    }
    let other_texts = tool.arguments[1..].iter().filter(|own| own.name != AT.name);
    exchange
        .record
        .select(other_texts.filter_map(|own| Some((own.name, arguments.text(own.name)?))));

    // An assistant reads the end of its call as the failure of the tool.
    let Finished { text, version, written } =
        exchange.ticket.unless_ended((tool.run)(exchange, arguments)).await?;
    let mut result = json!({ "content": [{ "type": "text" }], "isError": false });
    result["content"][0]["text"] = text.into();
    let response = reply.result(result)?;
    Ok(match written {
        Some(written) => written.label(response),
        None => session.label(response, version),
    })
}

/// The result of a tool that has failed. The assistant reads it, and can correct its call.
async fn failure(
    exchange: &Exchange<'_>,
    arguments: &Arguments,
    problem: Problem,
    reply: &Reply,
) -> Result<Response, Problem> {
    let advice = match arguments.text("query").or(arguments.text("update")) {
        Some(text) if problem.is(Code::Invalid) => query::missing_prefixes(exchange, text).await,
        _ if problem.is(Code::OutcomeUnknown) => {
            "\nQuery the data before you send this update again.".to_owned()
        }
        _ => String::new(),
    };
    let problem = if exchange.caller.is_anonymous() { problem.for_anonymous() } else { problem };
    let problem = problem
        .with_report(exchange.caller.has(Right::ReadAll), None)
        .of_hasty_client(exchange.is_hasty());

    let detail = format!("{problem}{advice}");
    let detail = beginning(&detail, DETAIL_BYTES_MAX);
    let mut members = members_of(problem.clone()).await?;
    members.insert("detail".into(), detail.into());

    let content = [json!({ "type": "text", "text": detail })];
    let mut response = reply
        .result(json!({ "content": content, "structuredContent": members, "isError": true }))?;
    response.extensions_mut().insert(problem);
    Ok(response)
}

/// The code and the place of a problem, as its problem document has them.
async fn members_of(problem: Problem) -> Result<Map<String, Value>, Problem> {
    let document = problem.into_response().into_body().collect().await?.to_bytes();
    let mut members: Map<String, Value> =
        serde_json::from_slice(&document).expect("a problem document is an object");
    members.retain(|name, _| ["code", "line", "column"].contains(&name.as_str()));
    Ok(members)
}

impl Tool {
    fn describe(&self) -> Value {
        let properties =
            Map::from_iter(self.arguments.iter().map(|own| (own.name.to_owned(), own.describe())));
        let required =
            self.arguments.iter().filter(|own| own.kind == Kind::RequiredText).map(|own| own.name);
        json!({
            "name": self.name,
            "title": self.title,
            "description": self.description,
            "inputSchema": {
                "type": "object",
                "properties": properties,
                "required": Vec::from_iter(required),
                "additionalProperties": false,
            },
            "annotations": {
                "readOnlyHint": self.operation == Operation::Query,
                "destructiveHint": self.operation == Operation::Update,
                "openWorldHint": false,
            },
        })
    }

    fn check_allowed(&self, caller: &Caller, mcp: Mcp) -> Result<(), Problem> {
        match (self.operation, mcp) {
            (Operation::Query, _) => Ok(()),
            (Operation::Update, Mcp::Writes) => caller.require(Right::Write),
            (Operation::Update, Mcp::Reads) => {
                Err(Problem::denied("this gateway runs without --mcp-writes"))
            }
        }
    }

    /// Refuses unknown arguments, too: with a misspelt `at`, an assistant would take the present
    /// for the past.
    fn check(&self, arguments: &Arguments) -> Result<(), Problem> {
        if let Some(unknown) =
            arguments.0.keys().find(|name| self.arguments.iter().all(|own| own.name != *name))
        {
            let known = Vec::from_iter(self.arguments.iter().map(|own| own.name)).join(", ");
            return Err(Problem::invalid(format!(
                "`{}` has no argument `{unknown:.100}`: use {known}",
                self.name
            )));
        }
        self.arguments
            .iter()
            .try_for_each(|own| own.check(arguments.0.get(own.name).unwrap_or(&Value::Null)))
    }
}

impl Argument {
    fn describe(&self) -> Value {
        let mut schema = match self.kind {
            Kind::RequiredText | Kind::Text => json!({ "type": "string" }),
            Kind::Switch => json!({ "type": "boolean" }),
            Kind::Rows => json!({ "type": "integer", "minimum": 1, "maximum": ROWS_MAX }),
            Kind::Texts => {
                json!({ "type": "object", "additionalProperties": { "type": "string" } })
            }
        };
        schema["description"] = self.description.into();
        schema
    }

    fn check(&self, value: &Value) -> Result<(), Problem> {
        let expected = match (self.kind, value) {
            (Kind::RequiredText | Kind::Text, Value::String(_)) => return Ok(()),
            (Kind::Text | Kind::Switch | Kind::Rows | Kind::Texts, Value::Null) => return Ok(()),
            (Kind::Switch, Value::Bool(_)) => return Ok(()),
            (Kind::Rows, _)
                if value.as_u64().is_some_and(|rows| (1..=ROWS_MAX as u64).contains(&rows)) =>
            {
                return Ok(());
            }
            (Kind::Texts, Value::Object(members)) if members.values().all(Value::is_string) => {
                return Ok(());
            }
            (Kind::RequiredText, Value::Null) => "given".to_owned(),
            (Kind::RequiredText | Kind::Text, _) => "a string".to_owned(),
            (Kind::Switch, _) => "true or false".to_owned(),
            (Kind::Rows, _) => format!("a whole number from 1 to {ROWS_MAX}"),
            (Kind::Texts, _) => "an object of strings".to_owned(),
        };
        Err(Problem::invalid(format!(
            "the argument `{}` must be {expected}. {}",
            self.name, self.description
        )))
    }
}

/// The arguments of a call.
pub struct Arguments(Map<String, Value>);

impl Arguments {
    /// A string that is not empty. Assistants send an empty one for an argument that they do not
    /// want.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    pub fn rows(&self, name: &str) -> Option<usize> {
        self.0.get(name)?.as_u64().map(|rows| rows as usize)
    }

    /// Turns `at`, switches and `bindings` into the parameters that mean the same at `/sparql`.
    fn add_parameters(&self, exchange: &mut Exchange<'_>) {
        if let Some(at) = self.text(AT.name) {
            exchange.parameters.push("at", at.to_owned());
        }
        for (name, is_on) in self.0.iter().filter(|(_, value)| value.is_boolean()) {
            exchange.parameters.push(name, is_on.to_string());
        }
        for (name, term) in
            self.0.get(BINDINGS.name).and_then(Value::as_object).into_iter().flatten()
        {
            let name = format!("${}", name.trim_start_matches(['?', '$']));
            exchange.parameters.push(&name, term.as_str().unwrap_or_default().to_owned());
        }
    }
}
