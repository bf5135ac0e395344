//! The directory, the servers and the variables of a running script, and the steps that make them.

use super::filters::{self, set_variable};
use super::outcome::Outcome;
use super::{program, request, words};
use crate::inputs::{gzip, zip};
use crate::processes::{Home, Server, one_node};
use anyhow::{Context, Result, bail, ensure};
use beam_server::local::ports::free_address;
use beam_testbed::eventually;

pub struct Session {
    pub blocks_begun: usize,
    /// The servers by name, in the order of their starts. They end before `home` is deleted.
    servers: Vec<(String, Server)>,
    home: Home,
}

impl goldenscript::Runner for Session {
    type Command = goldenscript::Command;

    fn start_block(
        &mut self,
        _: &goldenscript::Block,
    ) -> Result<String, Box<dyn std::error::Error>> {
        self.blocks_begun += 1;
        Ok(String::new())
    }

    fn run(
        &mut self,
        command: &Self::Command,
        context: &goldenscript::Context,
    ) -> Result<String, Box<dyn std::error::Error>> {
        if !command.args.is_empty() {
            return Err("a command begins with `>`".into());
        }
        Ok(self.line(&command.name, context.prefix.as_deref()).map_err(|e| format!("{e:#}"))?)
    }
}

impl Session {
    pub fn new() -> Session {
        Session { blocks_begun: 0, servers: Vec::new(), home: Home::empty() }
    }

    /// What the running servers have logged, for the report of a failure.
    pub fn logs(&self) -> String {
        let log = |(name, server): &(String, Server)| {
            format!("the log of {name}:\n{}", server.process.output())
        };
        self.servers.iter().map(log).collect()
    }

    /// Runs a line, as often as its `until` demands. `caller` names the token of a request.
    fn line(&mut self, line: &str, caller: Option<&str>) -> Result<String> {
        let words = words::split(line, &self.home.variables)?;
        let words = Vec::from_iter(words.iter().map(String::as_str));
        let [pipeline @ .., "|", "until", awaited] = &words[..] else {
            return self.pipeline(&words, caller);
        };
        let is_over = |shown: &Result<String>| match shown {
            Ok(shown) => shown.contains(awaited),
            Err(_) => true,
        };
        let waiting = eventually(format!("the output has {awaited:?}"));
        waiting.sees_blocking(|| self.pipeline(pipeline, caller), is_over)?
    }

    fn pipeline(&mut self, words: &[&str], caller: Option<&str>) -> Result<String> {
        let mut stages = words.split(|word| *word == "|");
        let command = stages.next().unwrap_or_default();
        let mut outcome = if request::is_request(command) {
            request::send(command, caller, &self.home, &self.servers)?
        } else {
            ensure!(caller.is_none(), "only a request has a caller; a command takes BEAM_TOKEN");
            self.step(command)?
        };

        if !command.iter().any(|word| word.contains("ORDER BY")) && !words.contains(&"raw") {
            outcome.sort_results();
        }
        for filter in stages {
            filters::apply(filter, &mut outcome, &mut self.home).with_context(|| {
                format!("`{}` after\n{}", filter.join(" "), outcome.show(&self.home))
            })?;
        }
        Ok(outcome.show(&self.home))
    }

    fn step(&mut self, command: &[&str]) -> Result<Outcome> {
        let text = |lines: &[&str]| String::from_iter(lines.iter().map(|line| format!("{line}\n")));
        match *command {
            ["file", name, ref lines @ ..] => self.home.write(name, text(lines)),
            ["append", name, ref lines @ ..] => self.home.append(name, text(lines)),
            ["generate", name, count, line] => {
                let line = |n: usize| line.replace("{n}", &n.to_string()) + "\n";
                self.home.append(name, String::from_iter((0..count.parse()?).map(line)));
            }
            ["pack", name, ref files @ ..] => self.pack(name, files)?,
            ["set", name, value] => set_variable(&mut self.home, name, value),
            ["address", name] => set_variable(&mut self.home, name, &free_address()?.to_string()),
            ["token", name, ref options @ ..] => {
                let secret = self.home.token(&format!("{name} {}", options.join(" ")));
                set_variable(&mut self.home, name, &secret);
            }
            ["topology", ref settings @ ..] => self.write_topology(settings)?,
            ["start", kind, ref options @ .., "as", name] => self.start(name, kind, options)?,
            ["start", kind, ref options @ ..] => self.start(kind, kind, options)?,
            ["stop", name] => self.servers.remove(self.number_of(name)?).1.process.stop()?,
            ["kill", name] => drop(self.servers.remove(self.number_of(name)?)),
            ["log", name] => {
                return Ok(Outcome::of_log(
                    &self.servers[self.number_of(name)?].1.process.output(),
                ));
            }
            _ => return program::run(command, &self.home),
        }
        Ok(Outcome::default())
    }

    fn pack(&self, name: &str, files: &[&str]) -> Result<()> {
        let texts = Vec::from_iter(files.iter().map(|file| self.home.read(file)));
        let members = Vec::from_iter(files.iter().copied().zip(texts.iter().map(String::as_str)));
        let packed = match name.rsplit('.').next() {
            Some("zip") => zip(&members),
            Some("gz") => gzip(&texts.concat()),
            Some("zst") => zstd::encode_all(texts.concat().as_bytes(), 1)?,
            _ => bail!("{name} must end with .zip, .gz or .zst"),
        };
        self.home.write(name, packed);
        Ok(())
    }

    /// Writes the topology of one node. A setting is `TABLE.KEY=VALUE`, with a value in TOML.
    fn write_topology(&self, settings: &[&str]) -> Result<()> {
        self.home.set_nodes(one_node());
        let mut lines = Vec::from_iter(self.home.read("topology.toml").lines().map(str::to_owned));
        for setting in settings {
            let (table, assignment) = setting.split_once('.').context("write TABLE.KEY=VALUE")?;
            let (key, _) = assignment.split_once('=').context("write TABLE.KEY=VALUE")?;
            lines.retain(|line| !line.starts_with(&format!("{key} = ")));
            let header = format!("[{table}]");
            match lines.iter().position(|line| *line == header) {
                Some(number) => lines.insert(number + 1, assignment.into()),
                None => lines.extend([header, assignment.into()]),
            }
        }
        self.home.write("topology.toml", lines.join("\n") + "\n");
        Ok(())
    }

    fn start(&mut self, name: &str, kind: &str, options: &[&str]) -> Result<()> {
        ensure!(self.number_of(name).is_err(), "{name} runs already");
        if kind == "dev" && !self.home.path("topology.toml").exists() {
            self.write_topology(&[])?;
        }
        let server = self.home.start(kind, options);
        set_variable(&mut self.home, name, &server.url);
        self.servers.push((name.into(), server));
        Ok(())
    }

    fn number_of(&self, server: &str) -> Result<usize> {
        let number = self.servers.iter().position(|(name, _)| name == server);
        number.with_context(|| format!("{server} does not run"))
    }
}
