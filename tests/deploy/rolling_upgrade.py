#!/usr/bin/env python3
"""Upgrades a cluster of a released program node by node, while old and new clients use it.

Three datacenters run as processes on loopback. Each program runs a gateway, which is a user of its SDK, and its
commands. This script repeats no request of these clients: each must succeed, and each answer must be right.
If the released program knows no databases, the cluster gets a second one as soon as its command format allows that.
The test takes one to two minutes. If it fails, it keeps the directory with the output of all processes.
"""

import argparse
import http.client
import itertools
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

DATACENTERS = ["va", "or", "ie"]
# This limit is above the 30 s of Beam's clients, so that their own errors are seen.
PATIENCE_SECONDS = 60
# The pause between the requests of one client leaves two cores enough time for the nodes.
PAUSE_SECONDS = 0.05

# Each of 300 persons knows the next one, and is in one of three teams.
PEOPLE = "".join(
    f"<urn:p{n}> a <urn:Person>; <urn:age> {n}; <urn:knows> <urn:p{n + 1}>; <urn:team> <urn:t{n % 3}> .\n"
    for n in range(300)
)
AXIOMS = """
    <urn:Person> <http://www.w3.org/2000/01/rdf-schema#subClassOf> <urn:Agent> .
    <urn:t0> <http://www.w3.org/2002/07/owl#sameAs> <urn:red> .
"""
SHAPES = """
    @prefix sh: <http://www.w3.org/ns/shacl#> .
    <urn:shape> sh:targetClass <urn:Person>; sh:property [ sh:path <urn:age>; sh:maxInclusive %d ] .
"""
JOIN = "SELECT ?age { ?a <urn:age> 7; <urn:knows> ?b . ?b <urn:knows> ?c . ?c <urn:age> ?age }"
ANSWERS = {
    JOIN: "9",
    "SELECT (SUM(?age) AS ?n) { ?p <urn:team> ?t; <urn:age> ?age } GROUP BY ?t ORDER BY ?t": "14850 14950 15050",
    "SELECT (COUNT(*) AS ?n) { <urn:p280> <urn:knows>+ ?p }": "20",
    "SELECT ?a { ?a <urn:knows> ?b FILTER NOT EXISTS { ?b a <urn:Person> } }": "urn:p299",
    "SELECT ?age { ?p <urn:team> <urn:t0> OPTIONAL { ?p <urn:age> ?age } } ORDER BY DESC(?age) LIMIT 2": "297 294",
}

# The second database has the same persons with other ages, which would change the answers of `default`.
SHOP = "shop"
OLDER_PEOPLE = PEOPLE.replace("<urn:age> ", "<urn:age> 1")


class Failure(Exception):
    """A request has failed, or its answer is wrong."""


FAILURES = (Failure, OSError, http.client.HTTPException, subprocess.TimeoutExpired)


def expect(is_right: bool, problem: str) -> None:
    if not is_right:
        raise Failure(problem)


def expect_rows(csv: str, expected: str, query: str) -> None:
    rows = " ".join(csv.split()[1:])
    expect(rows == expected, f"{query}: expected {expected!r}, got {rows!r}")


def eventually(check: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            check()
            return
        except FAILURES:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


# These ports lie below those that the system hands out, so no client takes the port of a node that restarts.
PORTS = itertools.count(10000 + os.getpid() % 200 * 40)


def free_port(kind: socket.SocketKind) -> int:
    while True:
        port = next(PORTS)
        with socket.socket(type=kind) as probe:
            try:
                probe.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port


class Cluster:
    """The directory of a cluster, and its processes."""

    def __init__(self, home: Path, partitions: int) -> None:
        self.home = home
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.versions: dict[str, str] = {}
        # Variables such as BEAM_TOPOLOGY would lead the commands to another cluster.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("BEAM_")}

        # The nodes are upgraded in this order. In `va` an old api node gets new views, as the manual advises. In
        # `or` a new api node has old views, as happens where nodes have several roles.
        self.nodes: dict[str, str] = {}
        for datacenter in DATACENTERS:
            roles = [(f"view{n}", f'["view"]\npartition = "{n}/{partitions}"') for n in range(1, partitions + 1)]
            roles += [("log", '["log"]'), ("api", '["api"]')]
            if datacenter == "or":
                roles.reverse()
            for name, role in roles:
                self.nodes[f"{datacenter}-{name}"] = f'datacenter = "{datacenter}"\nroles = {role}'

        # This socket is a DNS server that never answers. The nodes use the topology, and no query leaves the machine.
        self.dns = socket.socket(type=socket.SOCK_DGRAM)
        self.dns.bind(("127.0.0.1", 0))

    def write_topology(self) -> None:
        lines = ['cluster = "upgrade"', 'zone = "upgrade.test"', "[log]", 'preferred = "va"', "read_lease = true"]
        lines += ["[dns]", f'servers = ["127.0.0.1:{self.dns.getsockname()[1]}"]']
        for datacenter in DATACENTERS:
            lines += ["[[datacenter]]", f'name = "{datacenter}"']
        for name, settings in self.nodes.items():
            lines += ["[[node]]", f'name = "{name}"', settings, f'address = "127.0.0.1:{free_port(socket.SOCK_DGRAM)}"']
        self.write("topology.toml", "\n".join(lines))

    def write(self, name: str, content: str) -> str:
        (self.home / name).write_text(content)
        return name

    def execute(self, program: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [program, *arguments],
            cwd=self.home,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )

    def run(self, program: Path, *arguments: str, codes: tuple[int, ...] = (0,)) -> str:
        done = self.execute(program, *arguments)
        output = done.stderr + done.stdout[-2000:]
        expect(done.returncode in codes, f"beam {' '.join(arguments)}: exit code {done.returncode}: {output}")
        return done.stdout

    def refuses(self, program: Path, *arguments: str, says: str) -> None:
        done = self.execute(program, *arguments)
        command = f"beam {' '.join(arguments)}"
        is_refused = done.returncode != 0 and says in done.stderr
        expect(is_refused, f"{command}: expected an error with {says!r}, got code {done.returncode}: {done.stderr}")
        print(f"        {command}: {done.stderr.strip()}", flush=True)

    def spawn(self, name: str, program: Path, *arguments: str) -> None:
        with (self.home / f"{name}.log").open("a") as log:
            command = [str(program), *arguments]
            self.processes[name] = subprocess.Popen(
                command, cwd=self.home, env=self.environment, stdout=log, stderr=log
            )

    def start_node(self, name: str, program: Path) -> None:
        self.versions[name] = self.run(program, "--version").split()[1]
        self.spawn(name, program, "node", "--name", name, "--data", f"data/{name}")

    def stop_node(self, name: str) -> None:
        self.processes[name].terminate()
        code = self.processes[name].wait(PATIENCE_SECONDS)
        expect(code == 0, f"{name} has stopped with exit code {code}")

    def log_nodes(self) -> list[str]:
        return [name for name in self.nodes if name.endswith("-log")]

    def check_serving(self, program: Path, datacenter: str) -> None:
        """With one replica in each datacenter a cluster is never HEALTHY, so this looks at each node."""
        status: Any = json.loads(self.run(program, "status", "--output", "json", "--datacenter", datacenter))
        expect(status["datacenter"] == datacenter, f"the api node of {datacenter} does not answer")
        expect(all(node.get("leader") for node in status["log"]), f"a log node has no leader: {status['log']}")
        expect(all(site["may_be_lost"] for site in status["datacenters"]), f"no node may stop: {status['findings']}")
        expect(all(view.get("state") == "serving" for view in status["views"]), f"a view is down: {status['views']}")

        # The status of 0.1.0 has no versions.
        if self.run(program, "--version").split()[1] != "0.1.0":
            shown = {node["node"]: node["software"] for node in status["nodes"]}
            expect(shown == self.versions, f"the status has the versions {shown}, and not {self.versions}")

    def await_serving(self, program: Path, datacenter: str) -> None:
        eventually(lambda: self.check_serving(program, datacenter))

    def check_processes(self) -> None:
        for name, process in self.processes.items():
            expect(process.poll() is None, f"{name} has ended")
            expect("panicked" not in (self.home / f"{name}.log").read_text(), f"{name} has panicked")

    def kill(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()


class Client:
    """The gateway and the commands of one program. Each kind of request takes the number of its turn."""

    def __init__(self, name: str, program: Path, cluster: Cluster) -> None:
        self.name = name
        self.program = program
        self.cluster = cluster
        self.port = free_port(socket.SOCK_STREAM)
        self.acknowledged: list[str] = []
        self.keys: list[str] = []
        self.last_put = ""
        self.datacenter = DATACENTERS[0]

    def start_gateway(self, datacenter: str) -> None:
        arguments = ["http", "--listen", f"127.0.0.1:{self.port}", "--datacenter", datacenter]
        self.cluster.spawn(f"{self.name}-gateway", self.program, *arguments)
        eventually(lambda: self.select(JOIN))

    def request(self, method: str, path: str, body: str, headers: dict[str, str]) -> str:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        expect(response.status < 300, f"{method} {path} {body}: {response.status} {text}")
        return text

    def select(self, query: str) -> str:
        headers = {"Content-Type": "application/sparql-query", "Accept": "text/csv"}
        return self.request("POST", "/sparql?at=latest", query, headers)

    def send_keyed(self, key: str) -> None:
        # The blank node makes a write that is applied twice show up twice.
        update = f"INSERT {{ [] <urn:wrote> '{key}' }} WHERE {{ <urn:p1> <urn:age> ?age }}"
        self.request("POST", "/sparql", update, {"Content-Type": "application/sparql-update", "Idempotency-Key": key})

    def check_graph(self) -> None:
        query = f"SELECT ?o {{ GRAPH <urn:{self.name}> {{ ?s ?p ?o }} }} ORDER BY ?o"
        expect_rows(self.select(query), self.last_put, query)

    def http_update(self, turn: int) -> None:
        label = f"{self.name}-http-{turn}"
        update = f"INSERT DATA {{ [] <urn:wrote> '{label}' }}"
        self.request("POST", "/sparql", update, {"Content-Type": "application/sparql-update"})
        self.acknowledged.append(label)

    def http_keyed(self, turn: int) -> None:
        key = f"{self.name}-keyed-{turn}"
        self.send_keyed(key)
        self.acknowledged.append(key)
        self.keys.append(key)

        # A key that older nodes have recorded must still prevent a second write.
        self.send_keyed(self.keys[len(self.keys) // 2])

    def http_put(self, turn: int) -> None:
        facts = f"<urn:s> <urn:value> {turn}, {turn + 1} ."
        self.request("PUT", f"/store?graph=urn:{self.name}", facts, {"Content-Type": "text/turtle"})
        self.last_put = f"{turn} {turn + 1}"
        self.check_graph()

    def http_queries(self, _: int) -> None:
        for query, answer in ANSWERS.items():
            expect_rows(self.select(query), answer, query)

    def command(self, *arguments: str, prints: str = "", codes: tuple[int, ...] = (0,)) -> str:
        output = self.cluster.run(self.program, *arguments, "--datacenter", self.datacenter, codes=codes)
        expect(prints in output, f"beam {' '.join(arguments)}: expected {prints!r} in {output!r}")
        return output

    def query(self, turn: int) -> None:
        query, answer = list(ANSWERS.items())[turn % len(ANSWERS)]
        expect_rows(self.command("query", query, "--format", "csv"), answer, query)

    def infer(self, _: int) -> None:
        query = "SELECT (COUNT(*) AS ?n) { ?p a <urn:Agent> }"
        expect_rows(self.command("query", query, "--infer", "--format", "csv"), "300", query)

    def explain(self, turn: int) -> None:
        self.command("query", JOIN, "--analyze" if turn % 2 else "--explain", prints="urn:knows")

    def update(self, turn: int) -> None:
        label = f"{self.name}-update-{turn}"
        self.command("update", f"INSERT {{ [] <urn:wrote> '{label}' }} WHERE {{ ?p <urn:age> 1 }}")
        self.acknowledged.append(label)

    def load(self, turn: int) -> None:
        labels = [f"{self.name}-load-{turn}-{n}" for n in range(20)]
        facts = "".join(f'<urn:{label}> <urn:wrote> "{label}" .\n' for label in labels)
        self.command("load", self.cluster.write(f"{self.name}.nt", facts))
        self.acknowledged.extend(labels)

    def validate(self, _: int) -> None:
        self.command("validate", "--shapes", "met.ttl")
        self.command("validate", "--shapes", "violated.ttl", prints="urn:p299", codes=(1,))

    def axioms(self, _: int) -> None:
        self.command("inference", "check", prints="sameAs")

    def history(self, _: int) -> None:
        self.command("history", "--limit", "3", prints="admin")

    def second_database(self, turn: int) -> None:
        # Only this database has ages above 999, and it has 200 of them.
        self.command("update", f"INSERT DATA {{ [] <urn:wrote> '{SHOP}-{turn}' }}", "--database", SHOP)
        query = "SELECT (COUNT(*) AS ?n) { { ?s <urn:wrote> ?label } UNION { ?s <urn:age> ?age FILTER(?age > 999) } }"
        expect_rows(self.command("query", query, "--format", "csv", "--database", SHOP), str(201 + turn), query)

    def status(self, _: int) -> None:
        # The exit code is 3 while the only view of a partition in some datacenter restarts.
        self.command("status", prints="va-log", codes=(0, 3))


class Traffic:
    """Threads that each repeat some kinds of requests."""

    def __init__(self) -> None:
        self.step = "starting"
        self.failures: list[str] = []
        self.turns: dict[str, int] = {}
        self.threads: list[threading.Thread] = []
        self.stopping = threading.Event()

    def start(self, client: Client) -> None:
        groups: list[list[Callable[[int], None]]] = [
            [client.http_update, client.http_keyed, client.http_put],
            [client.http_queries],
            [client.query, client.infer, client.explain],
            [client.update, client.load, client.history],
            [client.validate, client.axioms],
            [client.status],
        ]
        for group in groups:
            self.add(client, group)

    def add(self, client: Client, group: list[Callable[[int], None]]) -> None:
        kinds = {f"{client.name} {send.__name__}": send for send in group}
        self.turns |= dict.fromkeys(kinds, 0)
        self.threads.append(threading.Thread(target=self.repeat, args=[kinds], daemon=True))
        self.threads[-1].start()

    def repeat(self, kinds: dict[str, Callable[[int], None]]) -> None:
        for kind, send in itertools.cycle(kinds.items()):
            if self.stopping.wait(PAUSE_SECONDS):
                return
            try:
                send(self.turns[kind])
            except FAILURES as error:
                self.failures.append(kind)
                # A kind that always fails would hide the others.
                if self.failures.count(kind) <= 3:
                    print(f"FAILED: {kind}, {self.step}: {error}", flush=True)
            self.turns[kind] += 1

    def await_turn(self) -> None:
        """Waits until a request of each kind has begun and ended. The next one to end may have begun earlier."""
        goals = {kind: turns + 2 for kind, turns in self.turns.items()}
        eventually(lambda: expect(all(self.turns[kind] >= goals[kind] for kind in goals), "a client is stuck"))

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()


def create(cluster: Cluster, old: Path) -> None:
    cluster.write_topology()
    cluster.run(old, "cert", "ca")
    cluster.run(old, "cert", "node")
    cluster.run(old, "cert", "client", "--role", "admin", "admin")
    for node in cluster.nodes:
        cluster.start_node(node, old)
    cluster.await_serving(old, "va")

    cluster.run(old, "load", cluster.write("people.ttl", PEOPLE + AXIOMS))
    cluster.write("met.ttl", SHAPES % 299)
    cluster.write("violated.ttl", SHAPES % 298)


def upgrade_format(cluster: Cluster, new: Path) -> int:
    """Puts the newest command format that all nodes read in force, and returns it."""
    # Format 1 is always refused, but only after the formats of the nodes have been printed.
    plan = cluster.run(new, "log", "upgrade", "1", "--plan", codes=(1,))
    *readable, in_force = map(int, re.findall(r" (\d+) *$", plan, re.MULTILINE))
    expect(len(readable) == len(cluster.nodes), f"some nodes do not report their formats: {plan}")

    for number in range(in_force + 1, min(readable) + 1):
        cluster.run(new, "log", "upgrade", str(number))
    return min(readable)


def add_database(cluster: Cluster, old: Path, new: Path) -> None:
    cluster.run(new, "database", "create", SHOP)
    cluster.run(new, "load", cluster.write("older.ttl", OLDER_PEOPLE), "--database", SHOP)

    # A new base of the old program would have `default` alone. It retries, and gives the reason only in its log.
    command = ["timeout", "10", str(old), "backup", "second-backup"]
    environment = cluster.environment | {"BEAM_LOG": "info"}
    done = subprocess.run(command, cwd=cluster.home, env=environment, capture_output=True, text=True, check=False)
    expect(done.returncode != 0 and "several databases" in done.stderr, f"the old backup is not refused: {done.stderr}")

    # The log has all databases, so the old program may extend a backup whose base is older than they are.
    cluster.run(old, "backup", "backup")
    saved = cluster.run(new, "export", "--from", "backup", "--database", SHOP)
    expect(saved != "", f"the extended backup lacks `{SHOP}`")
    cluster.run(new, "backup", "new-backup")


def check_data(clients: list[Client]) -> int:
    """Returns the number of acknowledged facts, each of which both programs must find exactly once."""
    acknowledged = [label for client in clients for label in client.acknowledged]
    for client in clients:
        found = Counter(client.select("SELECT ?label { ?s <urn:wrote> ?label }").split()[1:])
        wrong = {label: found[label] for label in acknowledged if found[label] != 1}
        expect(not wrong, f"acknowledged writes are missing or repeated: {wrong}")
        expect(not any(label.startswith(SHOP) for label in found), f"`default` has writes of `{SHOP}`")
        client.check_graph()
        client.command("verify")
    return len(acknowledged)


def change_leaders(cluster: Cluster, traffic: Traffic, old: Path, new: Path) -> None:
    """Each log node leads once by a transfer, is killed as the leader, and catches up."""
    newest = cluster.run(new, "--version").split()[1]
    for node in cluster.log_nodes():
        cluster.run(new, "log", "lead", node, "--yes")
        cluster.processes[node].kill()
        cluster.processes[node].wait()
        traffic.await_turn()
        cluster.start_node(node, new if cluster.versions[node] == newest else old)
        cluster.await_serving(new, "va")


def upgrade(cluster: Cluster, traffic: Traffic, old: Path, new: Path) -> None:
    began = time.monotonic()

    def begin(step: str) -> None:
        traffic.step = step
        print(f"{time.monotonic() - began:4.0f} s  {step}", flush=True)

    begin("starting the old program")
    create(cluster, old)
    gains_databases = cluster.execute(old, "database", "--help").returncode != 0
    if gains_databases:
        cluster.run(old, "backup", "backup")
        cluster.refuses(new, "database", "create", SHOP, says="upgrade")

    # The old gateway has the first api node that is upgraded, and the new gateway has one that stays old for longer.
    clients = [Client("old", old, cluster), Client("new", new, cluster)]
    for client, datacenter in zip(clients, ["va", "or"]):
        client.start_gateway(datacenter)
        traffic.start(client)
    traffic.await_turn()

    for node in cluster.nodes:
        begin(f"upgrading {node}")
        datacenter = node.split("-")[0]
        for client in clients:
            client.datacenter = datacenter
        cluster.stop_node(node)
        cluster.start_node(node, new)
        cluster.await_serving(new, datacenter)
        traffic.await_turn()
        if node.endswith("-log") and len({cluster.versions[log] for log in cluster.log_nodes()}) > 1:
            begin("moving and killing the leader between old and new log nodes")
            change_leaders(cluster, traffic, old, new)

    begin("upgrading the command format")
    if gains_databases:
        cluster.refuses(new, "database", "create", SHOP, says="beam log upgrade")
    begin(f"running with command format {upgrade_format(cluster, new)}")
    traffic.await_turn()
    if gains_databases:
        begin("running with a second database")
        add_database(cluster, old, new)
        traffic.add(clients[1], [clients[1].second_database])
    traffic.await_turn()
    traffic.stop()

    begin("checking the data")
    facts = check_data(clients)
    cluster.check_processes()
    print("Turns:", ", ".join(f"{kind} {turns}" for kind, turns in traffic.turns.items()))
    expect(not traffic.failures, f"requests have failed: {dict(Counter(traffic.failures))}")
    print(f"No request has failed, all {facts} acknowledged facts are present once, and the replicas agree.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", type=Path, help="the released `beam`")
    parser.add_argument("new", type=Path, help="the `beam` that replaces it")
    parser.add_argument("--partitions", type=int, choices=[1, 2], default=2, help="by default 2")
    options = parser.parse_args()
    for program in (options.old, options.new):
        if not shutil.which(program.resolve()):
            parser.error(f"{program} is not a program")

    # SIGTERM must end the nodes too, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    cluster = Cluster(Path(tempfile.mkdtemp(prefix="beam-upgrade-")), options.partitions)
    traffic = Traffic()
    try:
        upgrade(cluster, traffic, options.old.resolve(), options.new.resolve())
    except FAILURES as error:
        sys.exit(f"FAILED while {traffic.step}: {error}\nThe output of all processes is in {cluster.home}.")
    finally:
        traffic.stopping.set()
        cluster.kill()
    shutil.rmtree(cluster.home)


if __name__ == "__main__":
    main()
