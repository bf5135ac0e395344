#!/usr/bin/env python3
"""Measures the usual wordings of a spatial query, each beside the plain FILTER that finds the same places.

    bench/spatial_forms.py --program target/release/beam

The data are random points with a spatial index. Each wording and its floor ask about the same random areas, in turns, and must have
the same answers. A last column has the time of the wording without the index.
"""

import argparse
import random
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(REPOSITORY / "client/python/src"))

import beam_rdf

PREFIXES = """PREFIX : <http://example.org/> PREFIX geo: <http://www.opengis.net/ont/geosparql#>
PREFIX geof: <http://www.opengis.net/def/function/geosparql/> PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>
PREFIX rdfs: <http://www.w3.org/2000/01/rdf-schema#> """

PLACES = "?place geo:hasGeometry ?geometry ."
SHAPES = "?geometry geo:asWKT ?shape"
WITHIN = "geof:sfWithin(?shape, ?window)"
DISTANCE = "geof:metricDistance(?shape, ?centre)"


@dataclass(frozen=True)
class Form:
    """A wording, and the plain condition with the same answer."""

    name: str
    pattern: str
    plain: str = WITHIN
    infers: bool = False


FORMS = [
    Form("= true", f"{SHAPES} FILTER({WITHIN} = true)"),
    Form("xsd:boolean", f"{SHAPES} FILTER(xsd:boolean({WITHIN}))"),
    Form("BIND and FILTER", f"{SHAPES} BIND({WITHIN} AS ?is) FILTER(?is)"),
    Form("cast of a distance", f"{SHAPES} FILTER(xsd:integer({DISTANCE}) < ?radius)", f"{DISTANCE} < ?radius"),
    Form("ROUND of a distance", f"{SHAPES} FILTER(ROUND({DISTANCE}) <= ?radius)", f"{DISTANCE} < ?radius + 0.5"),
    Form("FILTER EXISTS", f"FILTER EXISTS {{ {SHAPES} FILTER({WITHIN}) }}"),
    Form("FILTER behind OPTIONAL", f"OPTIONAL {{ {SHAPES} }} FILTER({WITHIN})"),
    Form("inferred subproperty", f"{SHAPES} FILTER({WITHIN})", infers=True),
]


def places(count: int) -> str:
    """Points in a square of ten degrees, and one geometry with a subproperty far from these."""
    chance = random.Random(1)
    lines = [PREFIXES, ':drawnAs rdfs:subPropertyOf geo:asWKT . :sketch :drawnAs "POINT(70 70)"^^geo:wktLiteral .']
    for number in range(count):
        point = f"POINT({chance.uniform(0, 10):.6f} {chance.uniform(0, 10):.6f})"
        lines.append(f':p{number} geo:hasGeometry :g{number} . :g{number} geo:asWKT "{point}"^^geo:wktLiteral .')
    return "\n".join(lines)


def area(chance: random.Random, share: float) -> dict[str, str]:
    """A window and a circle that each have about a share of the places."""
    x, y, side = chance.uniform(1, 8), chance.uniform(1, 8), 10 * share**0.5
    return {
        "?window": f'"BOX({x} {y},{x + side} {y + side})"^^geo:wktLiteral',
        "?centre": f'"POINT({x} {y})"^^geo:wktLiteral',
        "?radius": str(round(side * 62_700)),
    }


def timed(db: beam_rdf.Client, pattern: str, constants: dict[str, str], infers: bool) -> tuple[float, list[object]]:
    for variable, constant in constants.items():
        pattern = pattern.replace(variable, constant)
    began = time.perf_counter()
    result = db.query(f"{PREFIXES} SELECT ?place {{ {PLACES} {pattern} }}", parameters={"infer": infers})
    return time.perf_counter() - began, sorted(row[0] for row in result)


def medians(db: beam_rdf.Client, form: Form, share: float, turns: int) -> tuple[float, float]:
    """The seconds of a wording, and those of its floor."""
    chance = random.Random(2)
    seconds = []
    for _ in range(turns):
        constants = area(chance, share)
        own, rows = timed(db, form.pattern, constants, form.infers)
        floor, plain_rows = timed(db, f"{SHAPES} FILTER({form.plain})", constants, infers=False)
        if rows != plain_rows:
            sys.exit(f"error: {form.name} has other rows than the plain FILTER for {constants}")
        seconds.append((own, floor))
    return statistics.median(own for own, _ in seconds), statistics.median(floor for _, floor in seconds)


def run(program: Path, db: beam_rdf.Server, command: str) -> None:
    subprocess.run([program, *command.split()], cwd=db.directory, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--program", required=True, help="the program `beam`")
    parser.add_argument("--places", type=int, default=300_000)
    parser.add_argument("--rows", type=int, default=100, help="the places that a query is expected to find")
    parser.add_argument("--turns", type=int, default=101)
    arguments = parser.parse_args()
    program = Path(arguments.program).resolve()
    share = arguments.rows / arguments.places

    with beam_rdf.serve(program=program, options=["--timeout", "10m"]) as db:
        db.load(data=places(arguments.places), format="turtle")
        run(program, db, "config set inference rdfs")
        scans = [medians(db, form, share, 3)[0] for form in FORMS]
        run(program, db, "index add spatial --predicate geo:asWKT")

        print(f"{arguments.places:,} places, about {arguments.rows} rows, medians of {arguments.turns} turns")
        print(f"{'wording':24} {'plain FILTER':>12} {'wording':>10} {'ratio':>6} {'no index':>10}")
        for form, scan in zip(FORMS, scans):
            own, floor = medians(db, form, share, arguments.turns)
            print(f"{form.name:24} {floor * 1e3:9.2f} ms {own * 1e3:7.2f} ms {own / floor:6.2f} {scan * 1e3:7.0f} ms")


if __name__ == "__main__":
    main()
