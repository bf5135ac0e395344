#!/usr/bin/env python3
"""Measures all figures of docs/reference/performance.md from one build, and prints them as Markdown.

    cargo build --release -p beam-node -p beam-bench
    bench/headlines.py --wordnet DIR --countries FILE --fuseki DIR > figures.md

Run it on an idle host. Without parts, it runs all those whose data you have named. If a part fails, the others still
run, and the exit code is 1.
"""

import argparse
import contextlib
import json
import os
import platform
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = Any

BENCH = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", BENCH.parent / "target"))
# A fixed seed gives every run the same facts and constants.
GENERATED = ["--facts", "2", "--seed", "1798712196"]
# No part needs half of this time, unless it hangs.
PART_SECONDS_MAX = 7200
# Each peer has a program, an option that prints its version, and a package.
PEERS = {
    "virtuoso": ("virtuoso-t", "-?", "Debian's virtuoso-opensource-7-bin"),
    "oxigraph": ("oxigraph", "--version", "PyPI's oxigraph"),
    "etcd": ("etcd", "--version", "Debian's etcd-server"),
    "postgis": ("/usr/lib/postgresql/15/bin/postgres", "--version", "Debian's postgresql-15-postgis-3"),
}


class Failure(Exception):
    """A part has no figures, or some of its requests have failed."""


def number(value: float | None) -> str:
    if value is None:
        return "none"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def row(name: str, value: float | None, unit: str, others: dict[str, float | None]) -> str:
    compared = []
    for other, theirs in others.items():
        ratio = f" ({value / theirs:.2f})" if value and theirs else ""
        compared.append(f"{other}: {number(theirs)}{ratio}")
    return f"| {name} | {number(value)} {unit} | {'; '.join(compared)} |"


def rows_named(pattern: str, document: Json) -> Iterator[str]:
    """Returns the figures whose names match. A figure that is reported once for each peer gets one row."""
    figures: dict[tuple[str, float, str], dict[str, float | None]] = {}
    for figure in document["figures"]:
        name = ", ".join(filter(None, [figure.get("row"), figure["name"]]))
        if re.search(pattern, name):
            others = figures.setdefault((name, figure["value"], figure["unit"]), {})
            others |= {other["name"]: other["value"] for other in (figure["floor"], figure["peer"]) if other}

    for (name, value, unit), others in figures.items():
        name = re.sub(r"M in (\d+):", r"M facts, \1 partitions:", name).replace(" 1 partitions", " 1 partition")
        yield row(name, value, unit, others)


def median_ms(latency: Json) -> float | None:
    median = latency["percentiles"]["p50"]
    return float(median["ms"]) if median else None


@dataclass
class Part:
    """One part's run. It collects the commands, with short names in place of this machine's paths."""

    name: str
    options: argparse.Namespace
    commands: list[str] = field(default_factory=list)
    short_names: dict[str, str] = field(default_factory=dict)
    peers: list[str] = field(default_factory=list)
    # The output of a script, which has a table of its own.
    printed: str = ""

    def path(self, path: Path, short_name: str) -> str:
        self.short_names[str(path)] = short_name
        return str(path)

    def peer(self, name: str) -> list[str]:
        return [f"--{name}", self.path(self.program(name), "PATH")]

    def program(self, name: str) -> Path:
        """Finds the program of a peer, and notes its version."""
        _, version_option, package = PEERS[name]
        program = shutil.which(getattr(self.options, name))
        if program is None:
            raise Failure(f"{name} is missing: install {package}, or name its program with --{name}")

        printed = subprocess.run([program, version_option], capture_output=True, text=True, check=False)
        version = re.search(r"\d+\.\d+\.\d+|\(PostgreSQL\) [\d.]+", printed.stdout + printed.stderr)
        self.peers.append(f"{name} {version[0]}" if version else name)
        return Path(program).absolute()

    def facts(self) -> str:
        if self.options.wordnet:
            return self.path(self.options.wordnet / "oewn.nt.zst", "oewn.nt.zst")
        directory = self.options.output / "generated"
        self.run("broad", *GENERATED, "--write", self.path(directory, "generated"))
        return self.path(directory / "facts.nq", "generated/facts.nq")

    def queries(self) -> str:
        return self.path(self.options.wordnet / "queries", "QUERIES")

    def unless_full(self, *arguments: str) -> list[str]:
        return [] if self.options.full else list(arguments)

    def run(self, *arguments: str) -> str:
        program = self.path(self.options.bench, "beam-bench")
        return self.execute([program, *arguments], ["--json"], "json")

    def script(self, *command: str) -> list[str]:
        """Runs a script that prints its own table, and so returns no rows."""
        self.printed = self.execute(list(command), [], "txt")
        return []

    def beam(self) -> str:
        return self.path(self.options.bench.with_name("beam"), "target/release/beam")

    def execute(self, shown: list[str], hidden: list[str], extension: str) -> str:
        self.commands.append(shlex.join(self.short_names.get(word, word) for word in shown))
        command = [*shown, *hidden]
        name = Path(command[0]).name
        print(f"$ {shlex.join(command)}", file=sys.stderr)

        result: Path = self.options.output / f"{self.name}.{extension}"
        with result.open("w") as output, subprocess.Popen(command, stdout=output, start_new_session=True) as process:
            try:
                code = process.wait(PART_SECONDS_MAX)
            except subprocess.TimeoutExpired:
                raise Failure(f"{name} has not ended within {PART_SECONDS_MAX} s") from None
            finally:
                # Servers that a failed benchmark leaves behind would slow the next part down.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        if code != 0:
            raise Failure(f"{name} has ended with exit code {code}")
        return result.read_text()

    def measure(self, *arguments: str) -> Json:
        return json.loads(self.run(*arguments))


def broad(part: Part) -> Iterable[str]:
    """101 kinds of queries and updates, their load, and small requests, beside Virtuoso and Fuseki"""
    peers = part.peer("virtuoso")
    if part.options.fuseki:
        peers += ["--fuseki", part.path(part.options.fuseki, "DIR")]
    document = part.measure("broad", *GENERATED, *part.unless_full("--turns", "3"), *peers)
    yield from rows_named("geometric mean|: (above|load|small|answers equal)|differs|fails", document)
    if any(rows_named("fails in Beam", document)):
        raise Failure("some queries have failed in Beam")


def wordnet(part: Part) -> Iterable[str]:
    """24 queries on WordNet, and its load, beside Virtuoso"""
    sizes = part.unless_full("--partitions", "1")
    document = part.measure("query", part.facts(), part.queries(), *sizes, *part.peer("virtuoso"))
    yield from rows_named("geometric mean|loaded|results equal|differs", document)


def http(part: Part) -> Iterable[str]:
    """small queries and a large result over HTTP, beside the SDK and oxigraph"""
    sizes = part.unless_full("--turns", "5", "--in-flight", "1,16,32,128")
    document = part.measure("http", part.facts(), *sizes, *part.peer("oxigraph"))
    yield from rows_named(", 1 in flight|at its best|turn by turn|a result of", document)


def scale(part: Part) -> Iterable[str]:
    """the CPU time of the busiest process with 1, 2, 4 and 8 partitions"""
    workload = [part.facts(), part.queries()] if part.options.wordnet else GENERATED
    yield from rows_named("^load|^all queries|^busiest", part.measure("scale", *workload))


def strained(part: Part) -> Iterable[str]:
    """queries on WordNet beside writes, in several segments, and with a small cache"""
    document = part.measure("query", part.facts(), part.queries(), "--partitions", "1", "--strained")
    yield from rows_named("geometric mean|were reached", document)


def small(part: Part) -> Iterable[str]:
    """point queries and conditional writes of `beam serve`, beside oxigraph"""
    yield from rows_named("", part.measure("small", part.facts(), *part.peer("oxigraph")))


def spatial(part: Part) -> Iterable[str]:
    """windows, radii and a join on a million points, and their load, beside PostGIS"""
    countries = part.path(part.options.countries, part.options.countries.name)
    programs = part.path(part.program("postgis").resolve().parent, "BINDIR")
    sizes = ["--loads", "3"] if part.options.full else []
    yield from rows_named("partition", part.measure("spatial", countries, *sizes, "--postgis", programs))


def wan(part: Part) -> Iterable[str]:
    """writes and reads in three datacenters, beside their round trips and etcd"""
    seconds = "2" if part.options.full else "1"
    document = part.measure("wan", "--seconds", seconds, "--in-flight", "1", *part.peer("etcd"))
    etcd = {(latency["operation"], latency["datacenter"]): median_ms(latency) for latency in document["etcd"]}

    names = {"write": "write a fact", "latest": "look up, `Latest`", "recent": "look up, `Recent`"}
    for latency in document["latencies"]:
        operation = latency["operation"]
        datacenter = latency["datacenter"]
        if operation in names:
            others = {"round trip": latency["floor_ms"], "etcd": etcd.get((operation, datacenter))}
            yield row(f"{names[operation]}, from `{datacenter}`, median", median_ms(latency), "ms", others)
    if any(latency["failed"] for latency in document["latencies"]):
        raise Failure("some calls have failed without a fault")


def cuts(part: Part) -> Iterable[str]:
    """the pause of writes when the leader or its datacenter is lost"""
    # The loss of the leader's datacenter is measured whatever --only selects.
    count = "20" if part.options.full else "7"
    document = part.measure("wan", "--cuts", count, "--clusters", "4", "--only", "leader in va killed")
    for cut in document["cuts"]:
        if cut["call"] == "http-write":
            name = f"{cut['cut']}: longest time between two writes from `{cut['datacenter']}`"
            unit = f"ms at the median, {number(cut['worst_ms'])} at worst, {cut['failed']} failed"
            yield row(name, cut["median_ms"], unit, {"without a fault": cut["before_ms"]})


def storage(part: Part) -> Iterable[str]:
    """load rate, disk space and restart of a view, beside Virtuoso and oxigraph"""
    document = part.measure("segments", part.facts(), "--copies", "1", *part.peer("virtuoso"), *part.peer("oxigraph"))
    yield from rows_named("loaded and applied|on disk|peak memory|serving after|bootstrap", document)


def wordings(part: Part) -> Iterable[str]:
    """the slowest wording of a query, beside the best one"""
    return rows_named("", part.measure("wordings", "--seed", "7", "--turns", "3"))


def positions(part: Part) -> Iterable[str]:
    """reads at each position under steady writes, beside etcd"""
    document = part.measure("wan", "--positions", "--seconds", "4", *part.peer("etcd"))
    for cost in document["positions"]:
        for call, percentile in [("look_up", "p50"), ("look_up", "p99"), ("page", "p50"), ("write", "p50")]:
            if time_ms := cost[call][percentile]:
                name = f"{cost['setting']}, {cost['operation']}, from `{cost['datacenter']}`: {call} {percentile}"
                yield row(name, time_ms["ms"], "ms", {"floor": time_ms["ms"] / time_ms["ratio"]})


def links(part: Part) -> Iterable[str]:
    """loads and uploads over links of 20 Mbit/s"""
    return rows_named("", part.measure("wan", "--mbit", "20"))


def files(part: Part) -> Iterable[str]:
    """a load of 20,000 small files, beside that of one file"""
    return rows_named("", part.measure("wan", "--files", "20000"))


def repairs(part: Part) -> Iterable[str]:
    """the time until spares have replaced dead nodes"""
    return rows_named("", part.measure("repairs"))


def teams(part: Part) -> Iterable[str]:
    """small requests beside a greedy token"""
    return rows_named("", part.measure("teams", "--requests", "500"))


def feed(part: Part) -> Iterable[str]:
    """the change feed over HTTP, beside the SDK"""
    return rows_named("", part.measure("feed", "--facts", "500000"))


def databases(part: Part) -> Iterable[str]:
    """queries and writes beside other databases"""
    return rows_named("", part.measure("databases"))


def cores(part: Part) -> Iterable[str]:
    """a view with all cores, beside one with a single core"""
    return rows_named("", part.measure("cores", part.facts(), part.queries(), "--copies", "10"))


def replicas(part: Part) -> Iterable[str]:
    """queries that are split over four replicas, beside one view"""
    return rows_named("", part.measure("replicas", part.facts(), part.queries(), "--copies", "3"))


def deletes(part: Part) -> Iterable[str]:
    """large transactions, and the waits of other calls"""
    return rows_named("", part.measure("large", part.facts()))


def largest(part: Part) -> Iterable[str]:
    """a load of 300 million facts, and queries on them; it needs 45 GB of disk"""
    return rows_named("", part.measure("grow", part.facts(), "--copies", "95", "--to", "1", "--queries", part.queries()))


def forms(part: Part) -> Iterable[str]:
    """other wordings of a spatial condition, beside the plain FILTER"""
    return part.script(part.path(BENCH / "spatial_forms.py", "bench/spatial_forms.py"), "--program", part.beam())


def frames(part: Part) -> Iterable[str]:
    """data frames in Python, beside rdflib; it needs pandas, pyarrow and rdflib"""
    return part.script(part.path(BENCH / "frames.py", "bench/frames.py"), "--program", part.beam())


def completion(part: Part) -> Iterable[str]:
    """completions of the web page, beside those of keywords; it needs Node.js and Chromium"""
    with served(part) as url:
        part.short_names[url] = "URL"
        return part.script("node", part.path(BENCH / "completion.mjs", "bench/completion.mjs"), url)


@contextlib.contextmanager
def served(part: Part) -> Iterator[str]:
    """Runs `beam serve` with the facts in an empty directory, and returns its URL."""
    command = [part.beam(), "serve", "--listen", "127.0.0.1:0", str(Path(part.facts()).absolute())]
    with (
        tempfile.TemporaryDirectory() as directory,
        subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server,
    ):
        try:
            printed = ""
            for line in server.stdout or []:
                printed += line
                if line.startswith("Ready") and (url := re.search(r"http://[\d.:]+", printed)):
                    yield url[0]
                    return
            raise Failure(f"beam serve has ended: {printed.strip()}")
        finally:
            server.terminate()


COMPARISONS = [broad, wordings, wordnet, strained, storage, scale, spatial, forms, http, small]
OPERATIONS = [wan, positions, links, files, cuts, repairs, teams]
FEATURES = [feed, frames, completion, databases, cores, replicas, deletes, largest]
PARTS: dict[str, Callable[[Part], Iterable[str]]] = {
    part.__name__: part for part in [*COMPARISONS, *OPERATIONS, *FEATURES]
}
# These parts cannot do without the data of an option. Others take generated facts in place of WordNet.
NEEDS = {"spatial": "countries"} | dict.fromkeys(
    ["wordnet", "strained", "completion", "cores", "replicas", "largest"], "wordnet"
)


def report(part: Part) -> bool:
    """Runs a part, prints its section at once, and returns whether it has succeeded."""
    began = time.monotonic()
    rows: list[str] = []
    problem = None
    try:
        rows += PARTS[part.name](part)
        if not rows and not part.printed:
            problem = "the benchmark has reported none of the expected figures"
    except (Failure, OSError) as error:
        problem = str(error)
    except (LookupError, TypeError, ValueError) as error:
        problem = f"the output of beam-bench has an unknown form: {error!r}"

    paragraphs = [f"### {part.name}", "\n".join(f"    {command}" for command in part.commands)]
    if rows:
        paragraphs.append("\n".join(["| figure | Beam | floor or peer |", "| --- | --- | --- |", *rows]))
    if part.printed:
        paragraphs.append(f"```text\n{part.printed.rstrip()}\n```")
    if rows or part.printed:
        peers = f", with {' and '.join(part.peers)}" if part.peers else ""
        paragraphs.append(f"This part took {time.monotonic() - began:.0f} s{peers}.")
    if problem:
        paragraphs.append(f"**FAILED:** {problem}.")
    print("\n" + "\n\n".join(filter(None, paragraphs)), flush=True)
    return problem is None


def host() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    processor = model[1] if model else platform.machine()
    cores = len(os.sched_getaffinity(0))
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return f"{cores} cores of {processor}, with {memory_gib:.0f} GiB of memory and Linux {platform.release()}"


def parse_options() -> argparse.Namespace:
    parts = "".join(f"\n  {name:11} {part.__doc__}" for name, part in PARTS.items())
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"parts:{parts}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="run only these parts, in this order")
    add("--full", action="store_true", help="take more turns, and measure WordNet with two partitions too")
    add("--wordnet", type=Path, metavar="DIR", help="the directory with oewn.nt.zst and queries/")
    add("--countries", type=Path, metavar="FILE", help="Natural Earth's countries as GeoJSON")
    add("--fuseki", type=Path, metavar="DIR", help="the libraries of Fuseki 6, from tests/clients/install.sh")
    add("--bench", type=Path, default=TARGET / "release/beam-bench", metavar="PATH", help="by default the release's")
    add("--output", type=Path, default=TARGET / "headlines", metavar="DIR", help="keeps all figures, as PART.json")
    for name, (program, _, package) in PEERS.items():
        add(f"--{name}", default=program, metavar="PATH", help=f"by default `{program}`, of {package}")
    options = parser.parse_args()

    options.bench = options.bench.absolute()
    if not shutil.which(options.bench):
        parser.error(f"{options.bench} is missing: run `cargo build --release -p beam-node -p beam-bench`")
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {min(unknown)}: choose from {', '.join(PARTS)}")
    lacking = [name for name, option in NEEDS.items() if getattr(options, option) is None]
    for name in options.parts:
        if name in lacking:
            parser.error(f"the part {name} needs --{NEEDS[name]}")
    if options.wordnet and not (options.wordnet / "oewn.nt.zst").is_file():
        parser.error(f"{options.wordnet} has no oewn.nt.zst")
    if options.countries and not options.countries.is_file():
        parser.error(f"there is no file {options.countries}")

    if not options.parts:
        options.parts = [name for name in PARTS if name not in lacking]
        for name in lacking:
            print(f"The part {name} is left out, because it needs --{NEEDS[name]}.", file=sys.stderr)
    return options


def main() -> None:
    options = parse_options()
    options.output.mkdir(parents=True, exist_ok=True)
    # SIGTERM must end the benchmark too, as Ctrl-C does.
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    version = subprocess.check_output([options.bench, "--version"], text=True).split()[1]
    print(f"## Figures\n\nBeam {version} ran on {host()}.")
    print("All nodes, their clients and the peer shared these cores.")
    print("A number in brackets is Beam's figure divided by that of the floor or the peer.", flush=True)

    failed = [name for name in options.parts if not report(Part(name, options))]
    if failed:
        sys.exit(f"These parts have failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
