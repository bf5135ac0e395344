"""Three datacenters as processes on loopback, each node with a program of its own."""

import functools
import itertools
import json
import os
import socket
import subprocess
from pathlib import Path
from typing import Any

from .checks import PATIENCE_SECONDS, eventually, expect

DATACENTERS = ["va", "or", "ie"]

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


def datacenter_of(node: str) -> str:
    return node.split("-")[0]


def role_of(node: str) -> str:
    return node.split("-")[1]


@functools.cache
def version_of(program: Path) -> str:
    return subprocess.check_output([program, "--version"], text=True).split()[1]


class Cluster:
    """The directory of a cluster, and its processes."""

    def __init__(self, home: Path, partitions: int) -> None:
        self.home = home
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # Until the next release both programs have the same version, so only the path tells them apart.
        self.programs: dict[str, Path] = {}
        self.partitions = partitions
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
        lines = ['cluster = "upgrade"', 'zone = "upgrade.test"', "[log]", 'preferred = "va"', "local_reads = true"]
        # A view can only copy from replicas that have a checkpoint after the truncated entries.
        lines += ["[view]", "checkpoint = 64"]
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

    def spawn(self, name: str, program: Path, *arguments: str) -> None:
        with (self.home / f"{name}.log").open("a") as log, (self.home / f"{name}.out").open("a") as output:
            command = [str(program), *arguments]
            self.processes[name] = subprocess.Popen(
                command, cwd=self.home, env=self.environment, stdout=output, stderr=log
            )

    def start_node(self, name: str, program: Path) -> None:
        self.programs[name] = program
        self.spawn(name, program, "node", "--name", name, "--data", f"data/{name}")

    def stop(self, name: str) -> None:
        self.processes[name].terminate()
        code = self.processes[name].wait(PATIENCE_SECONDS)
        expect(code == 0, f"{name} has stopped with exit code {code}")

    def named(self, suffix: str) -> list[str]:
        return [name for name in self.nodes if name.endswith(suffix)]

    def status(self, program: Path, datacenter: str, codes: tuple[int, ...] = (0,)) -> Any:
        return json.loads(self.run(program, "status", "--output", "json", "--datacenter", datacenter, codes=codes))

    def check_serving(self, program: Path, datacenter: str) -> None:
        """With one replica in each datacenter a cluster is never HEALTHY, so this looks at each node."""
        status = self.status(program, datacenter)
        expect(status["datacenter"] == datacenter, f"the api node of {datacenter} does not answer")
        expect(status["sound_voters"] == len(DATACENTERS), f"a voter does not count: {status['findings']}")
        expect(all(node.get("leader") for node in status["log"]), f"a log node has no leader: {status['log']}")
        expect(all(site["may_be_lost"] for site in status["datacenters"]), f"no node may stop: {status['findings']}")
        serving = {view["node"] for view in status["views"] if view.get("state") == "serving"}
        expect(serving == {name for name in self.nodes if "-view" in name}, f"a view is down: {status['views']}")

        shown = {node["node"]: node["software"] for node in status["nodes"]}
        versions = {name: version_of(program) for name, program in self.programs.items()}
        expect(shown == versions, f"the status has the versions {shown}, and not {versions}")

    def await_serving(self, program: Path, datacenter: str) -> None:
        eventually(lambda: self.check_serving(program, datacenter))

    def check_missed(self, program: Path, node: str) -> None:
        """The status has the finding for a node that is stopped."""
        kind = {"log": "log_node_unreachable", "api": "api_node_unreachable"}.get(role_of(node), "view_unreachable")
        findings = self.status(program, datacenter_of(node), codes=(0, 3))["findings"]
        causes = [finding["cause"] for finding in findings]
        is_reported = any(cause["kind"] == kind and node in json.dumps(cause) for cause in causes)
        expect(is_reported, f"the status of {program} lacks {kind} for {node}: {causes}")

    def await_missed(self, program: Path, node: str) -> None:
        eventually(lambda: self.check_missed(program, node))

    def check_processes(self) -> None:
        for name, process in self.processes.items():
            expect(process.poll() is None, f"{name} has ended")
            expect("panicked" not in (self.home / f"{name}.log").read_text(), f"{name} has panicked")

    def kill(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
