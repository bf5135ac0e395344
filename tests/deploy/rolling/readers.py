"""Exports and change feeds. An export is compared with what was written, and a feed with the export of its version."""

import re
from collections import Counter
from dataclasses import dataclass

from .checks import eventually, expect
from .client import Client
from .large import LargeGraph


@dataclass
class Writers:
    """What the database must hold."""

    loaded: set[str]
    clients: list[Client]
    graphs: list[LargeGraph]

    def labels(self) -> list[str]:
        return [label for client in self.clients for label in client.acknowledged]


def export(client: Client, at: str = "latest") -> set[str]:
    """Returns the lines of N-Quads."""
    lines = client.command("export", "--at", at).splitlines()
    facts = set(lines)
    expect(len(facts) == len(lines), f"the export at {at} repeats {len(lines) - len(facts)} facts")
    return facts


class Copy:
    """The facts that a change feed has delivered, as lines of N-Quads."""

    def __init__(self, graphs: list[LargeGraph]) -> None:
        self.graphs = graphs
        self.facts: set[str] = set()
        self.version = ""
        self.generations = dict.fromkeys(graphs, 0)

    def apply(self, patch: str) -> None:
        """Fails unless each row changes a fact, and each change set leaves the large graphs whole."""
        is_large = False
        for line in patch.splitlines():
            # A patch writes a blank node as an IRI.
            action, _, fact = re.sub(r"<(_:[^>]*)>", r"\1", line).partition(" ")
            match action:
                case "A":
                    expect(fact not in self.facts, f"the feed inserts {fact[:100]} twice, at {self.version}")
                    self.facts.add(fact)
                case "D":
                    expect(fact in self.facts, f"the feed deletes the unknown {fact[:100]}, at {self.version}")
                    self.facts.remove(fact)
                case "#" if not fact.startswith("place "):
                    self.version = fact.split()[-1]
                case "TC" if is_large:
                    self.check_large_graphs()
                    is_large = False
            is_large |= any(graph.iri in fact for graph in self.graphs)

    def check_large_graphs(self) -> None:
        for graph in self.graphs:
            generation = graph.generation_in(self.facts)
            expect(generation >= self.generations[graph], f"{graph.iri} goes back to {generation}, at {self.version}")
            self.generations[graph] = generation

    def check_against_export(self, client: Client) -> None:
        exported = export(client, self.version)
        missing, extra = exported - self.facts, self.facts - exported
        examples = [fact[:100] for fact in sorted(missing | extra)[:3]]
        expect(not examples, f"at {self.version} the feed lacks {len(missing)} facts and adds {len(extra)}: {examples}")


class Reader:
    """The exports and the feeds of one program."""

    def __init__(self, client: Client, writers: Writers) -> None:
        self.client = client
        self.writers = writers
        self.pages = Copy(writers.graphs)
        self.place = "start"
        self.follower = f"{client.name}-follower"

    def export(self, _: int) -> None:
        labels = self.writers.labels()
        generations = {graph: graph.acknowledged for graph in self.writers.graphs}
        facts = export(self.client)

        expect(self.writers.loaded <= facts, f"the export lacks {len(self.writers.loaded - facts)} loaded facts")
        found = Counter(fact.split('"')[1] for fact in facts if " <urn:wrote> " in fact)
        wrong = {label: found[label] for label in labels if found[label] != 1}
        expect(not wrong, f"the export lacks or repeats acknowledged writes: {wrong}")
        for graph, generation in generations.items():
            expect(graph.generation_in(facts) >= generation, f"the export lacks generation {generation} of {graph.iri}")

    def feed_pages(self, _: int) -> None:
        """Reads pages from the gateway up to the version that is the latest now."""
        goal = None
        while True:
            page, headers = self.client.request("GET", f"/changes?after={self.place}", "", {})
            self.place = headers["Beam-Place"]
            self.pages.apply(page)
            goal = goal or index_of(headers["Beam-Latest"])
            if index_of(headers["Beam-Version"]) >= goal:
                break
        self.pages.check_against_export(self.client)

    def start_follower(self, datacenter: str) -> None:
        """One command follows the feed through the whole upgrade."""
        arguments = ["changes", "--after", "start", "--follow", "--datacenter", datacenter]
        self.client.cluster.spawn(self.follower, self.client.program, *arguments)

    def check_follower(self, last_label: str) -> None:
        """Call this method when all writes have ended, and the last one has written the label."""
        output = self.client.cluster.home / f"{self.follower}.out"

        def check_caught_up() -> None:
            _, _, rest = output.read_text().partition(last_label)
            expect("TC ." in rest, f"{self.follower} lacks the last write")

        eventually(check_caught_up)
        copy = Copy(self.writers.graphs)
        copy.apply(output.read_text())
        copy.check_against_export(self.client)


def index_of(version: str) -> int:
    return int(version.split(".")[1])
