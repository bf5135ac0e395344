#!/usr/bin/env -S python3 -B
"""Upgrades a cluster of a released program node by node, while old and new clients use it.

Three datacenters run as processes on loopback. Each program runs a gateway, which is a user of its SDK, and its
commands: queries, small and large writes, exports and change feeds. This script repeats no request of these clients:
each must succeed, and each answer must be right. After each node, it tries what depends on the release of a peer.
The test takes some minutes. If it fails, it keeps the directory with the output of all processes.
"""

import argparse
import re
import shutil
import signal
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from rolling.checks import FAILURES, expect
from rolling.client import AXIOMS, OLDER_PEOPLE, PEOPLE, SHAPES, SHOP, STAR, Client
from rolling.cluster import Cluster, datacenter_of
from rolling.large import LargeGraph
from rolling.readers import Reader, Writers, export
from rolling.traffic import Traffic

# The first node has only old replicas after its upgrade, and the second has only new ones before it.
REBUILT_NEW, REBUILT_OLD = "va-view1", "ie-view1"


class Upgrade:
    def __init__(self, cluster: Cluster, old: Path, new: Path) -> None:
        self.cluster = cluster
        self.old = old
        self.new = new
        self.traffic = Traffic()
        self.clients = [Client("old", old, cluster), Client("new", new, cluster)]
        self.backup = (cluster.home / "backup").as_uri()
        self.began = time.monotonic()

    def run(self) -> None:
        self.begin("starting the old program")
        self.create()
        readers = self.start_traffic()
        self.truncate_log()

        for node in self.cluster.nodes:
            if node == REBUILT_OLD:
                self.rebuild(node)
            self.upgrade(node)
            if node == REBUILT_NEW:
                self.rebuild(node)
            if node.endswith("-log") and self.old in map(self.cluster.programs.get, self.cluster.named("-log")):
                self.change_leaders()

        self.begin(f"running with command format {self.upgrade_format()}")
        self.traffic.await_turn()
        self.traffic.stop()
        self.check_data(readers)

    def begin(self, step: str) -> None:
        self.traffic.step = step
        print(f"{time.monotonic() - self.began:4.0f} s  {step}", flush=True)

    def create(self) -> None:
        cluster, old = self.cluster, self.old
        cluster.write_topology()
        cluster.run(old, "cert", "ca")
        cluster.run(old, "cert", "node")
        cluster.run(old, "cert", "client", "--role", "admin", "admin")
        for node in cluster.nodes:
            cluster.start_node(node, old)
        cluster.await_serving(old, "va")

        cluster.run(old, "load", cluster.write("people.ttl", PEOPLE + AXIOMS))
        cluster.run(old, "database", "create", SHOP)
        cluster.run(old, "load", cluster.write("older.ttl", OLDER_PEOPLE), "--database", SHOP)
        cluster.run(old, "backup", self.backup)
        cluster.write("met.ttl", SHAPES % 299)
        cluster.write("violated.ttl", SHAPES % 298)

    def start_traffic(self) -> list[Reader]:
        loaded = export(self.clients[0])
        expect(len(loaded) == 300 * 4 + 2, f"the first export has {len(loaded)} facts")
        graphs = [LargeGraph(client) for client in self.clients]
        readers = [Reader(client, Writers(loaded, self.clients, graphs)) for client in self.clients]

        # The old gateway has the first api node that is upgraded, and the new one has one that stays old for longer.
        for client, graph, reader, datacenter in zip(self.clients, graphs, readers, ["va", "or"]):
            client.start_gateway(datacenter)
            reader.start_follower(datacenter)
            self.traffic.add(client.name, [client.http_update, client.http_keyed, client.http_put])
            self.traffic.add(client.name, [client.http_queries])
            self.traffic.add(client.name, [client.query, client.infer, client.explain])
            self.traffic.add(client.name, [client.update, client.load, client.history])
            self.traffic.add(client.name, [client.validate, client.axioms, client.second_database])
            self.traffic.add(client.name, [client.status])
            # A writer waits for a reader, or the feeds would fall ever further behind on a busy machine.
            self.traffic.add(client.name, [graph.large_update, reader.export, reader.feed_pages])
        self.traffic.await_turn()
        return readers

    def truncate_log(self) -> None:
        """Without the first entries, an empty view has to copy from its replicas."""
        self.cluster.run(self.old, "log", "truncate", "5")

    def upgrade(self, node: str) -> None:
        self.begin(f"upgrading {node}")
        for client in self.clients:
            client.datacenter = datacenter_of(node)
        self.cluster.stop(node)
        for program in (self.old, self.new):
            self.cluster.await_missed(program, node)
        self.cluster.start_node(node, self.new)

        for program in (self.new, self.old):
            self.cluster.await_serving(program, datacenter_of(node))
        goals = self.traffic.next_turns()
        one_api_of_each_program = {self.cluster.programs[api]: api for api in self.cluster.named("-api")}
        for api in one_api_of_each_program.values():
            self.check_setting(api)
            self.check_plan(api)
        self.traffic.await_turns(goals)

    def check_setting(self, api: str) -> None:
        """An api node of 0.3.0 turns the union on only if it knows that all others honour it."""
        program = self.cluster.programs[api]
        options = ["union-default-graph", "--database", SHOP]
        self.cluster.run(program, "config", "set", *options, "true", "--datacenter", datacenter_of(api))
        found = self.clients[1].command("config", "get", *options).strip()
        expect(found == "true", f"{api} has turned the union on, but the setting is {found}")
        self.clients[1].command("config", "unset", *options)

    def check_plan(self, api: str) -> None:
        """An api node that doubts one view reads all by look-ups, which gives the right answers far more slowly."""
        program = self.cluster.programs[api]
        plan = self.cluster.run(program, "query", STAR, "--analyze", "--datacenter", datacenter_of(api))
        mark = "computed in a view" if self.cluster.partitions == 1 else "# fragment"
        expect(mark in plan, f"the plan of {api} lacks {mark!r}:\n{plan}")

    def rebuild(self, view: str) -> None:
        program = self.cluster.programs[view]
        self.begin(f"rebuilding {view} from replicas of the other program")
        self.cluster.stop(view)
        shutil.rmtree(self.cluster.home / "data" / view / "view")
        self.cluster.start_node(view, program)
        self.cluster.await_serving(program, datacenter_of(view))
        self.traffic.await_turn()
        self.cluster.run(program, "verify", "--scan")

    def change_leaders(self) -> None:
        """Each log node leads once by a transfer, is killed as the leader, and catches up."""
        self.begin("moving and killing the leader between old and new log nodes")
        for node in self.cluster.named("-log"):
            self.cluster.run(self.new, "log", "lead", node, "--yes")
            self.cluster.processes[node].kill()
            self.cluster.processes[node].wait()
            self.traffic.await_turn()
            self.cluster.start_node(node, self.cluster.programs[node])
            self.cluster.await_serving(self.new, "va")

    def upgrade_format(self) -> int:
        """Puts the newest command format that all nodes read in force, and returns it."""
        # Format 1 is always refused, but only after the formats of the nodes have been printed.
        plan = self.cluster.run(self.new, "log", "upgrade", "1", "--plan", codes=(1,))
        *readable, in_force = map(int, re.findall(r" (\d+) *$", plan, re.MULTILINE))
        expect(len(readable) == len(self.cluster.nodes), f"some nodes do not report their formats: {plan}")

        for number in range(in_force + 1, min(readable) + 1):
            self.cluster.run(self.new, "log", "upgrade", str(number))
        return min(readable)

    def check_data(self, readers: list[Reader]) -> None:
        self.begin("checking the data")
        self.clients[1].command("update", "INSERT DATA { [] <urn:wrote> 'the-last-write' }")
        labels = readers[0].writers.labels()
        for client, reader in zip(self.clients, readers):
            found = Counter(client.select("SELECT ?label { ?s <urn:wrote> ?label }").split()[1:])
            wrong = {label: found[label] for label in labels if found[label] != 1}
            expect(not wrong, f"acknowledged writes are missing or repeated: {wrong}")
            expect(f"wrote-in-{SHOP}" not in "".join(export(client)), f"`default` has writes of `{SHOP}`")
            client.check_graph()
            client.command("verify")
            reader.export(0)
            reader.feed_pages(0)
            reader.check_follower("the-last-write")
        saved = self.cluster.run(self.new, "export", "--from", self.backup).splitlines()
        expect(set(saved) == readers[0].writers.loaded, f"the backup from before the upgrade has {len(saved)} facts")
        self.cluster.check_processes()

        print("Turns:", ", ".join(f"{kind} {turns}" for kind, turns in self.traffic.turns.items()))
        expect(not self.traffic.failures, f"requests have failed: {dict(Counter(self.traffic.failures))}")
        print(f"No request has failed, all {len(labels)} acknowledged facts are present once, and the replicas agree.")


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
    upgrade = Upgrade(cluster, options.old.resolve(), options.new.resolve())
    try:
        upgrade.run()
    except FAILURES as error:
        sys.exit(f"FAILED while {upgrade.traffic.step}: {error}\nThe output of all processes is in {cluster.home}.")
    finally:
        # The requests end first, or they would fail with the nodes, and their commands would outlive this script.
        try:
            upgrade.traffic.stop()
        finally:
            cluster.kill()
    shutil.rmtree(cluster.home)


if __name__ == "__main__":
    main()
