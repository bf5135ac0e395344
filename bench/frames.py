#!/usr/bin/env python3
"""Measures how long a query takes to become a data frame with beam_rdf, and with rdflib's SPARQL store, and how long
a data frame takes to be written.

    bench/frames.py --program target/release/beam

Both clients ask the same `beam serve` in turns, and their frames must be equal. The floor is the time in which the gateway sends
the result as TSV to a client that only counts its bytes.

`insert` writes a frame of a million cells beside their subjects, in turns with `load` of the same facts from a ready file of
N-Triples. Each write goes into the empty database of a new server, and ends when a query has counted all facts. Both must store the
same facts. The script needs pandas, pyarrow and rdflib.
"""

import argparse
import json
import random
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
import rdflib  # type: ignore[import-not-found, unused-ignore]

REPOSITORY = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(REPOSITORY / "client/python/src"))

import beam_rdf

NAMESPACE = "http://example.org/"
QUERY = """
PREFIX : <http://example.org/>
SELECT ?order ?name ?quantity ?price ?placed { ?order :name ?name ; :quantity ?quantity ; :price ?price ; :placed ?placed }
"""


def orders(count: int) -> str:
    chance = random.Random(1)
    lines = ["PREFIX : <http://example.org/>", "PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>"]
    for number in range(count):
        # One name in a hundred needs escapes.
        name = f'Item \\"{number}\\"' if number % 100 == 0 else f"Item {chance.getrandbits(48):x}"
        placed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(chance.randrange(10**9, 2 * 10**9)))
        price = f"{chance.randrange(1000)}.{chance.randrange(100):02}"
        lines.append(
            f':order{number} :name "{name}"; :quantity {chance.randrange(1000)}; :price {price}; :placed "{placed}"^^xsd:dateTime.'
        )
    return "\n".join(lines)


def with_rdflib(url: str, result_format: str) -> Any:
    store_type = rdflib.plugin.get("SPARQLStore", rdflib.store.Store)
    result = store_type(f"{url}/sparql", returnFormat=result_format).query(QUERY)
    rows = [[term.toPython() for term in row] for row in result]
    return pandas.DataFrame(rows, columns=[str(variable) for variable in result.vars])


def only_bytes(url: str) -> int:
    headers = {"Content-Type": "application/sparql-query", "Accept": "text/tab-separated-values"}
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
        urllib.request.Request(f"{url}/sparql", QUERY.encode(), headers)
    ) as response:
        return len(response.read())


def measure(ways: dict[str, Callable[[], Any]], turns: int) -> tuple[dict[str, list[float]], dict[str, Any]]:
    seconds: dict[str, list[float]] = {name: [] for name in ways}
    results = {}
    for _ in range(turns):
        for name, way in ways.items():
            began = time.perf_counter()
            result = way()
            seconds[name].append(time.perf_counter() - began)
            results[name] = result
    return seconds, results


def reading(arguments: argparse.Namespace) -> None:
    with beam_rdf.serve(program=arguments.program, options=["--timeout", "10m"]) as db:
        db.load(data=orders(arguments.rows), format="turtle")
        # The first query fills the caches of the database.
        size = only_bytes(db.url)
        ways: dict[str, Callable[[], Any]] = {
            "floor: TSV, not decoded": lambda: only_bytes(db.url),
            "beam_rdf: to_arrow()": lambda: db.query(QUERY).to_arrow(),
            "beam_rdf: to_pandas()": lambda: db.query(QUERY).to_pandas(),
            "rdflib: JSON": lambda: with_rdflib(db.url, "json"),
            "rdflib: XML, its default": lambda: with_rdflib(db.url, "xml"),
        }
        seconds, results = measure(ways, arguments.turns)

    ours, theirs = (
        results[name].sort_values("order").to_numpy().tolist() for name in ("beam_rdf: to_pandas()", "rdflib: JSON")
    )
    if ours != theirs or len(ours) != arguments.rows:
        sys.exit("error: the data frames differ")

    medians = {name: statistics.median(times) for name, times in seconds.items()}
    fastest_rdflib = min(median for name, median in medians.items() if name.startswith("rdflib"))
    print(f"{arguments.rows:,} rows of 5 columns, {size / 1e6:.1f} MB of TSV, medians of {arguments.turns} turns")
    for name, times in seconds.items():
        spread = f"({min(times):.2f} to {max(times):.2f})"
        print(f"{name:26} {medians[name]:6.2f} s {spread:18} {medians[name] / fastest_rdflib:.3f} of the faster rdflib")


def sales(count: int) -> tuple[Any, str]:
    """A frame with a subject and five other columns, and its facts as N-Triples, which are written without beam_rdf."""
    chance = random.Random(1)
    rows = []
    lines = []
    for number in range(count):
        order = f"{NAMESPACE}order{number}"
        customer = f"{NAMESPACE}customer{chance.randrange(20_000)}"
        name = f'Item "{number}"' if number % 100 == 0 else f"Item {chance.getrandbits(48):x}"
        quantity = chance.randrange(1000)
        score = chance.random()
        placed = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(chance.randrange(10**9, 2 * 10**9)))
        rows.append((order, customer, name, quantity, score, placed))
        objects = {
            "customer": f"<{customer}>",
            "name": json.dumps(name),
            "quantity": f'"{quantity}"^^<{beam_rdf.XSD}integer>',
            "score": f'"{score}"^^<{beam_rdf.XSD}double>',
            "placed": f'"{placed}"^^<{beam_rdf.XSD}dateTime>',
        }
        lines += [f"<{order}> <{NAMESPACE}{predicate}> {term} .\n" for predicate, term in objects.items()]
    frame = pandas.DataFrame(rows, columns=["order", "customer", "name", "quantity", "score", "placed"])
    return frame.assign(placed=pandas.to_datetime(frame["placed"])), "".join(lines)


def timed_write(program: str, write: Callable[[beam_rdf.Client], object]) -> tuple[float, tuple[int, int]]:
    """Returns the seconds, and the number and a checksum of the stored facts."""
    with beam_rdf.serve(program=program, options=["--timeout", "10m"]) as db:
        began = time.perf_counter()
        write(db)
        count = db.query("SELECT (COUNT(*) AS ?n) { ?s ?p ?o }").scalar()
        seconds = time.perf_counter() - began
        request = urllib.request.Request(f"{db.url}/store?default", headers={"Accept": "application/n-triples"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as lines:
            return seconds, (count, sum(map(hash, lines)))


def writing(arguments: argparse.Namespace) -> None:
    frame, triples = sales(arguments.cells // 5)
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "sales.nt")
        path.write_text(triples)
        ways: dict[str, Callable[[beam_rdf.Client], object]] = {
            "load(): N-Triples": lambda db: db.load(path, format="ntriples"),
            "insert(): data frame": lambda db: db.insert(frame, "order", NAMESPACE, iris=["customer"]),
        }
        seconds: dict[str, list[float]] = {name: [] for name in ways}
        contents = set()
        for _ in range(arguments.turns):
            for name, way in ways.items():
                elapsed, content = timed_write(arguments.program, way)
                seconds[name].append(elapsed)
                contents.add(content)

    facts = 5 * len(frame)
    if [count for count, _ in contents] != [facts]:
        sys.exit("error: the stored facts differ")
    print(
        f"{facts:,} cells in {len(frame):,} rows, {len(triples) / 1e6:.1f} MB of N-Triples, medians of {arguments.turns} turns"
    )
    of_load = statistics.median(seconds["load(): N-Triples"])
    for name, times in seconds.items():
        median = statistics.median(times)
        spread = f"({min(times):.2f} to {max(times):.2f})"
        print(f"{name:26} {median:6.2f} s {spread:18} {of_load / median:.2f} of the rate of the load")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", default=REPOSITORY / "target/release/beam", help="the program `beam`")
    parser.add_argument("--only", choices=["read", "write"])
    parser.add_argument("--rows", type=int, default=180_000, help="the rows of the frame that is read")
    parser.add_argument("--cells", type=int, default=1_000_000, help="the cells of the frame that is written")
    parser.add_argument("--turns", type=int, default=3)
    arguments = parser.parse_args()

    if arguments.only != "write":
        reading(arguments)
    if arguments.only != "read":
        writing(arguments)


if __name__ == "__main__":
    main()
