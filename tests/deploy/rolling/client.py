"""The small requests of one program, and the data that they ask for."""

import http.client
import socket
from email.message import Message
from pathlib import Path

from .checks import PATIENCE_SECONDS, eventually, expect, expect_rows
from .cluster import DATACENTERS, Cluster, free_port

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
STAR = "SELECT (SUM(?age) AS ?n) { ?p <urn:team> ?t; <urn:age> ?age } GROUP BY ?t ORDER BY ?t"
ANSWERS = {
    JOIN: "9",
    STAR: "14850 14950 15050",
    "SELECT (SUM(?x) AS ?n) { ?p <urn:team> ?t; <urn:age> ?age BIND(?age / 2e0 AS ?x) } GROUP BY ?t ORDER BY ?t": (
        "7425 7475 7525"
    ),
    "SELECT (COUNT(*) AS ?n) { <urn:p280> <urn:knows>+ ?p }": "20",
    "SELECT ?a { ?a <urn:knows> ?b FILTER NOT EXISTS { ?b a <urn:Person> } }": "urn:p299",
    "SELECT ?age { ?p <urn:team> <urn:t0> OPTIONAL { ?p <urn:age> ?age } } ORDER BY DESC(?age) LIMIT 2": "297 294",
}

# The second database has the same persons with other ages, which would change the answers of `default`.
SHOP = "shop"
OLDER_PEOPLE = PEOPLE.replace("<urn:age> ", "<urn:age> 1")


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

    def request(self, method: str, path: str, body: str, headers: dict[str, str]) -> tuple[str, Message]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        expect(response.status < 300, f"{method} {path} {body[:200]}: {response.status} {text}")
        return text, response.headers

    def select(self, query: str) -> str:
        headers = {"Content-Type": "application/sparql-query", "Accept": "text/csv"}
        rows, _ = self.request("POST", "/sparql?at=latest", query, headers)
        return rows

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
        wrote = f"<urn:wrote-in-{SHOP}:{self.name}>"
        self.command("update", f"INSERT DATA {{ [] {wrote} {turn} }}", "--database", SHOP)
        query = f"SELECT (COUNT(*) AS ?n) {{ {{ ?s {wrote} ?turn }} UNION {{ ?s <urn:age> ?age FILTER(?age > 999) }} }}"
        expect_rows(self.command("query", query, "--format", "csv", "--database", SHOP), str(201 + turn), query)

    def status(self, _: int) -> None:
        # The exit code is 3 while the only view of a partition in some datacenter restarts.
        self.command("status", prints="va-log", codes=(0, 3))
