"""What applications/python.md of 0.3.0 shows, apart from data frames, which need other packages: python_program.py BEAM"""

import inspect
import sys
from annotationlib import Format
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path

import beam_rdf
from beam_rdf import IRI, Client, Result, Transaction

NAMES = """
    IRI BlankNode Literal Text TripleTerm XSD BeamWarning program
    BeamError RequestError ParseError ViolationError LimitError DatabaseExistsError AccessError NotFoundError VersionError
    ConflictError TransactionLostError TransactionClosedError UnavailableError TimeLimitError IncompleteResultError
    OutcomeUnknownError TlsError ProtocolError ServerError StartError
"""
LOAD = "graph data format replace key base encoding contexts rdf_star skip_invalid odd_terms blank_nodes literals"
ARGUMENTS: dict[Callable[..., object], str] = {
    beam_rdf.serve: "directory options program session start_timeout",
    beam_rdf.connect: "urls token database tls_ca timeout retry_for session",
    beam_rdf.Literal: "text datatype language",
    Client.query: "text bindings at max_age timeout parameters",
    Client.stream: "text bindings at",
    Client.update: "bindings key timeout",
    Client.load: LOAD,
    Client.insert: "subject predicates graph rdf_type iris languages datatypes replace key",
    Client.patch: "data deleted inserted graph key odd_terms",
    Client.transact: "isolation",
    Client.transaction: "isolation",
    Client.changes: "after graph follow",
    Result.to_pandas: "decimals",
    Result.to_arrow: "decimals",
    Transaction.load: "graph",
    Transaction.insert: "subject predicates",
    Transaction.patch: "deleted inserted",
}
ADA, ALAN, AGE = IRI("urn:ada"), IRI("urn:alan"), IRI("urn:age")


def check_names() -> None:
    for name in NAMES.split():
        assert hasattr(beam_rdf, name), name
        assert not name.endswith("Error") or issubclass(getattr(beam_rdf, name), beam_rdf.BeamError), name
    for function, arguments in ARGUMENTS.items():
        signature = inspect.signature(function, annotation_format=Format.STRING)
        missing = set(arguments.split()) - set(signature.parameters)
        assert not missing, f"{function.__qualname__} lacks {missing}"


def query(db: Client) -> None:
    db.load(data='<urn:ada> <urn:name> "Ada" ; <urn:born> 1815 .')
    db.update("INSERT { <urn:alan> <urn:name> ?name ; <urn:born> ?born } WHERE {}", {"name": "Alan", "born": 1912})

    result = db.query("SELECT ?name ?born { ?who <urn:name> ?name ; <urn:born> ?born } ORDER BY ?born")
    assert [(row.name, row["born"] + 100) for row in result] == [("Ada", 1915), ("Alan", 2012)]
    assert next(iter(result)).to_dict() == {"name": "Ada", "born": 1815}
    assert next(result.terms())[1] == beam_rdf.Literal("1815", beam_rdf.XSD + "integer")
    assert db.query("ASK { ?who ?p 1815 }", {"who": ADA}, result.version, parameters={"infer": True})
    assert [row.subject for row in db.stream("CONSTRUCT WHERE { ?s ?p 1815 }")] == [ADA]

    db.update("INSERT { ?who <urn:score> ?score } WHERE {}", {("who", "score"): [(ADA, 9), (ALAN, 7)]})
    assert db.query("SELECT (SUM(?score) AS ?sum) { ?who <urn:score> ?score }", {"who": [ADA, ALAN]}).scalar() == 16


def write(db: Client) -> None:
    Path("people.ttl").write_text("<urn:ada> <urn:age> 41 .")
    loaded = db.load("people.ttl", graph="urn:people", replace=True, odd_terms="repair")
    assert not loaded.findings.repairs

    db.patch(deleted=[(ADA, AGE, 41)], inserted=[(ADA, AGE, 42)], graph="urn:people")
    [change] = db.changes(after=loaded.version, graph="urn:people", follow=False)
    assert [fact.value for fact in (*change.deleted, *change.inserted)] == [41, 42]
    assert (change.inserted[0].subject, change.inserted[0].graph) == (ADA, IRI("urn:people"))
    assert not list(db.changes(after=change.place, graph="urn:people", follow=False))

    db.insert(
        [{"id": 7, "buyer": "ada", "note": "gift", "total": 12.5}],
        subject="id",
        predicates="https://example.org/",
        iris={"id": "urn:order:", "buyer": "urn:"},
        languages={"note": "en"},
        datatypes={"total": beam_rdf.XSD + "decimal"},
    )
    values = [row[0] for row in db.query("SELECT ?o { <urn:order:7> ?p ?o } ORDER BY ?p")]
    assert values == [ADA, beam_rdf.Literal("gift", language="en"), Decimal("12.5")]


def book(transaction: Transaction) -> bool:
    seat = {"seat": beam_rdf.IRI("urn:seat:7")}
    if transaction.query("ASK { ?seat <urn:bookedBy> ?anybody }", seat):
        return False
    transaction.update("INSERT { ?seat <urn:bookedBy> <urn:ada> } WHERE {}", seat)
    return True


def transact(db: Client) -> None:
    assert db.transact(book)
    with db.transaction(isolation="snapshot") as transaction:
        transaction.keep_alive()
        assert not book(transaction)


def manage_databases(db: Client) -> None:
    shop = db.create_database("shop", exist_ok=True)
    shop.update("INSERT DATA { <urn:a> <urn:b> 1 }")
    assert db.with_database("shop").query("ASK { <urn:a> <urn:b> 1 }")
    assert sorted(db.databases()) == ["default", "shop"]
    db.drop_database("shop", missing_ok=True)


def fail(db: Client) -> None:
    try:
        db.query("SELECT")
    except beam_rdf.ParseError as error:
        assert (error.status, error.code, error.line) == (400, "invalid", 1)
    else:
        raise AssertionError("a wrong query has succeeded")


def main() -> None:
    check_names()
    with beam_rdf.serve(program=sys.argv[1], options=["--timeout", "5m"]) as db:
        assert db.directory and db.output()
        for part in (query, write, transact, manage_databases, fail):
            part(db)

        session = beam_rdf.connect([db.url], None, "default", session=True)
        session.session = db.query("ASK {}").version
        assert session.query("ASK { <urn:seat:7> ?by <urn:ada> }")


if __name__ == "__main__":
    main()
