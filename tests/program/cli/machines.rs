//! Types the commands of a page of the manual, while a client writes. Each machine of the page is a
//! folder, with three ports of loopback.

use crate::processes::{Home, await_log, http_client, succeeds, text};
use beam_server::local::ports::{free_address, lasting_ports};
use beam_testbed::{Process, eventually};
use reqwest::blocking::Client;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

pub struct Machine {
    /// The processes are declared first, so that they end before their folder is deleted.
    pub processes: Vec<Process>,
    pub home: Home,
    /// The address of its gateway.
    pub http: String,
    /// What the page calls it, in a comment `# On NAME` at the top of a block.
    name: &'static str,
    nodes: SocketAddr,
}

/// The machines of a page, in the order of their addresses.
pub fn machines<const N: usize>(names: [&'static str; N]) -> [Machine; N] {
    let ports = lasting_ports(3 * N as u16).unwrap();
    std::array::from_fn(|number| Machine {
        processes: Vec::new(),
        home: Home::empty(),
        http: free_address().unwrap().to_string(),
        name: names[number],
        nodes: SocketAddr::new(ports.ip(), ports.port() + 3 * number as u16),
    })
}

/// Types every command of a page, or of a part of it.
pub fn type_blocks(machines: &mut [Machine], page: &str, after_block: &dyn Fn()) {
    for block in page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        let is_named = |machine: &Machine| block.starts_with(&format!("# On {}", machine.name));
        let number = machines.iter().position(is_named).expect("each block names its machine");
        for line in block.lines().skip(1) {
            let line = on_loopback(line, machines);
            machines[number].type_line(&line);
        }
        after_block();
    }
}

/// The line with the folders and ports of this test in place of the machines' addresses.
fn on_loopback(line: &str, machines: &[Machine]) -> String {
    let mut line = line.replacen("scp ", "cp ", 1);
    for (number, machine) in (1..).zip(machines) {
        let folder = machine.home.directory().to_str().unwrap();
        line = line.replace(&format!("192.0.2.{number}:beam/"), folder);
        line = line.replace(&format!("192.0.2.{number}"), &machine.nodes.to_string());
    }
    line
}

impl Machine {
    pub fn type_line(&mut self, line: &str) {
        let listen = ["--listen", self.http.as_str()];
        match &Vec::from_iter(line.split(' '))[..] {
            ["beam", "status"] => {
                let look = || text(&self.home.run("status"));
                let is_healthy = |status: &String| {
                    status.contains("HEALTHY      any one datacenter may be lost now")
                };
                eventually("it is healthy").every_ms(300).sees_blocking(look, is_healthy).unwrap();
            }
            ["beam", "serve", arguments @ ..] => {
                // The new server replaces the one that runs.
                if !self.processes.is_empty() {
                    self.processes.remove(0).stop().unwrap();
                }
                self.processes.insert(0, self.home.serve(&[arguments, &listen].concat()).process);
            }
            ["beam", "http", arguments @ .., "&"] => {
                let gateway = self.home.start("http", &[arguments, &listen].concat());
                self.processes.push(gateway.process);
            }
            ["beam", arguments @ .., "&"] => {
                let mut node = self.home.spawn(arguments);
                await_log(&mut node, "listens on");
                self.processes.push(node);
            }
            ["kill", "$(jobs", "-p)"] => {
                self.processes.drain(..).for_each(|mut process| process.stop().unwrap())
            }
            _ => drop(succeeds(&self.home.shell(line).output().unwrap())),
        }
    }
}

/// Inserts `<urn:s> <urn:written> N` through a gateway, with one N after the other, until `operate`
/// returns. That function gets another one, which waits for the next acknowledged write.
///
/// Returns the acknowledged numbers, and the errors of the others.
pub fn write_during(
    gateway: &str,
    operate: impl FnOnce(&dyn Fn()) + Send,
) -> (BTreeSet<String>, Vec<reqwest::Error>) {
    let client = http_client();
    let acknowledged = Mutex::new(BTreeSet::new());
    let mut errors = Vec::new();
    let writes = || acknowledged.lock().unwrap().len();
    let until_next_write = || {
        let before = writes();
        eventually("a write is acknowledged").sees_blocking(writes, |now| *now > before).unwrap();
    };
    std::thread::scope(|scope| {
        let operator = scope.spawn(|| operate(&until_next_write));
        for n in (0_u64..).take_while(|_| !operator.is_finished()) {
            let update = format!("INSERT DATA {{ <urn:s> <urn:written> {n} }}");
            match post(&client, gateway, "update", &update) {
                Ok(_) => drop(acknowledged.lock().unwrap().insert(n.to_string())),
                Err(error) => errors.push(error),
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    (acknowledged.into_inner().unwrap(), errors)
}

/// Sends a query or an update. Returns the body of a successful response.
pub fn post(client: &Client, gateway: &str, kind: &str, sparql: &str) -> reqwest::Result<String> {
    let request = client.post(format!("http://{gateway}/sparql")).body(sparql.to_owned());
    let request = request.header("content-type", format!("application/sparql-{kind}"));
    request.header("accept", "text/csv").send()?.error_for_status()?.text()
}
