//! Runs the commands and HTTP requests of `session.toml` against a cluster, and checks each result.

use super::words;
use crate::cluster::Home;
use anyhow::{Context, Result, ensure};
use beam_control::telemetry::traces::plain_http;
use beam_server::local::ports::free_address;
use beam_testbed::output::text;
use beam_testbed::{Process, eventually};
use reqwest::Url;
use reqwest::blocking::Client;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    /// The content of the files that the steps name.
    files: BTreeMap<String, String>,
    step: Vec<Step>,
}

/// The header of `session.toml` explains the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Step {
    run: String,
    headers: BTreeMap<String, String>,
    form: BTreeMap<String, String>,
    body: String,
    waits: bool,
    code: u16,
    has: Vec<String>,
    keys: Vec<String>,
    replies: Vec<String>,
}

struct Outcome {
    /// The exit code, or the status of HTTP.
    code: u16,
    /// Stdout, or the body.
    output: String,
    headers: BTreeMap<String, String>,
    /// All that helps to understand a failure.
    details: String,
}

struct Session<'a> {
    home: &'a Home,
    client: Client,
    gateway: Url,
    /// The last value of each header of a response, and the URL of the gateway.
    variables: BTreeMap<String, String>,
}

/// Starts `beam dev`, and returns it after the last step.
pub fn run(home: &Home, script: &Path) -> Process {
    let script: Script = toml::from_str(&std::fs::read_to_string(script).unwrap()).unwrap();
    for (name, content) in &script.files {
        std::fs::write(home.path().join(name), content).unwrap();
    }

    let address = free_address().unwrap().to_string();
    let mut cluster = Process::spawn(&mut home.command(&["dev", "--listen", &address])).unwrap();
    cluster.wait_until("all nodes run", |output| output.contains("Ctrl-C stops it")).unwrap();

    let url = format!("http://{address}");
    let mut session = Session {
        home,
        client: plain_http().no_proxy().build().unwrap(),
        gateway: url.parse().unwrap(),
        variables: BTreeMap::from([("gateway".to_owned(), url)]),
    };
    let mut failures = Vec::new();
    for step in &script.step {
        if let Err(error) = session.take(step) {
            failures.push(format!("{}\n    {error:#}", step.run));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    cluster
}

impl Session<'_> {
    fn take(&mut self, step: &Step) -> Result<()> {
        if step.waits {
            eventually("it passes").sees_blocking(|| self.attempt(step), Result::is_ok)?
        } else {
            self.attempt(step)
        }
    }

    fn attempt(&mut self, step: &Step) -> Result<()> {
        let line = self.expand(&step.run);
        let outcome = match line.split_once(' ').context("a step has several words")? {
            ("beam", arguments) => self.command(arguments)?,
            (method, target) => self.request(method, target, step)?,
        };
        self.variables.extend(outcome.headers.clone());
        check(step, &outcome).map_err(|error| error.context(outcome.details))
    }

    fn command(&self, arguments: &str) -> Result<Outcome> {
        let ended = self.home.run(&words(arguments));
        Ok(Outcome {
            code: ended.status.code().context("a signal has ended it")?.try_into()?,
            details: text(&ended),
            output: String::from_utf8(ended.stdout)?,
            headers: BTreeMap::new(),
        })
    }

    fn request(&self, method: &str, target: &str, step: &Step) -> Result<Outcome> {
        let mut request = self.client.request(method.parse()?, self.gateway.join(target)?);
        for (name, value) in &step.headers {
            request = request.header(name, self.expand(value));
        }
        let request = if step.form.is_empty() {
            request.body(step.body.clone())
        } else {
            let encoded = Url::parse_with_params(self.gateway.as_str(), &step.form)?;
            let request = request.header("Content-Type", "application/x-www-form-urlencoded");
            request.body(encoded.query().context("the form has fields")?.to_owned())
        };

        let response = request.send()?;
        let code = response.status().as_u16();
        let mut headers = BTreeMap::new();
        for (name, value) in response.headers() {
            headers.insert(name.to_string(), value.to_str()?.to_owned());
        }
        let output = response.text()?;
        Ok(Outcome { code, details: format!("{headers:?} {output}"), output, headers })
    }

    fn expand(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for (name, value) in &self.variables {
            text = text.replace(&format!("${{{name}}}"), value);
        }
        text
    }
}

fn check(step: &Step, outcome: &Outcome) -> Result<()> {
    ensure!(outcome.code == step.code, "the code is {}, and not {}", outcome.code, step.code);
    for part in &step.has {
        ensure!(outcome.output.contains(part), "the output lacks {part:?}");
    }
    for name in &step.replies {
        ensure!(outcome.headers.contains_key(name), "the response lacks the header {name}");
    }
    for key in &step.keys {
        let document: Value = serde_json::from_str(&outcome.output)?;
        ensure!(document.pointer(&format!("/{key}")).is_some(), "the JSON lacks {key}");
    }
    Ok(())
}
