"""Queries, updates and loads while nothing fails."""

import gzip
import io
import math
import os
import pickle
import secrets
import subprocess
import tempfile
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest import mock

import beam_rdf
import numpy  # type: ignore[import-not-found, unused-ignore]
import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
import rdflib  # type: ignore[import-not-found, unused-ignore]
from beam_rdf import IRI, XSD, BlankNode, Literal, TripleTerm
from harness import (
    AWKWARD_TEXT,
    BEAM,
    Gateway,
    Proxy,
    beam,
    database,
    new_iri,
    numbers,
    passed_on,
    response,
)


class Results(unittest.TestCase):
    def test_every_form_of_query(self) -> None:
        db = database()
        result = db.query("SELECT ?name ?count ?none { VALUES (?name ?count) { ('a' 1) ('' 2) } }")
        self.assertEqual((result.variables, len(result)), (("name", "count", "none"), 2))
        self.assertEqual(list(result), [("a", 1, None), ("", 2, None)])
        row = pickle.loads(pickle.dumps(next(iter(result))))
        self.assertEqual((row[0], row["name"], row.count), ("a", "a", 1))
        self.assertEqual(row.to_dict(), {"name": "a", "count": 1, "none": None})
        self.assertEqual(next(result.terms())["count"], Literal("1", XSD + "integer"))
        self.assertRaises(ValueError, result.scalar)

        self.assertEqual([bool(db.query(text)) for text in ("ASK {}", "ASK { FILTER(false) }")], [True, False])
        expected: dict[str, list[tuple[object, ...]]] = {
            "ASK { FILTER(false) }": [(False,)],
            "SELECT * {}": [()],
            "SELECT * { FILTER(false) }": [],
            "SELECT ?a {}": [(None,)],
            "CONSTRUCT { <urn:a> <urn:b> 'c . d\\t' } {}": [("urn:a", "urn:b", "c . d\t")],
            "CONSTRUCT {} {}": [],
        }
        for text, rows in expected.items():
            with self.subTest(text):
                result = db.query(text)
                self.assertEqual((list(result), list(db.stream(text))), (rows, rows))
                self.assertEqual((result.to_arrow().num_rows, len(result.to_pandas())), (len(rows), len(rows)))
        self.assertEqual(list(db.stream(numbers(4))), list(db.query(numbers(4))))

    def test_the_past(self) -> None:
        db = database()
        subject = new_iri()
        first = db.update(f"INSERT DATA {{ <{subject}> <urn:n> 1 }}")
        second = db.update(f"INSERT DATA {{ <{subject}> <urn:n> 2, 3 }}")
        self.assertEqual((second.inserted, second.deleted, second.exact), (2, 0, True))

        text = f"SELECT * {{ <{subject}> ?p ?o }}"
        soon = datetime.now(timezone(timedelta(hours=-5))) + timedelta(milliseconds=5)
        counts = [len(db.query(text, at=at)) for at in (first.version, str(first.version), "latest", soon, timedelta())]
        self.assertEqual(counts, [1, 1, 3, 3, 3])
        self.assertEqual(db.query(text, at=first.version).version, first.version)
        self.assertGreaterEqual(db.session or first.version, second.version)
        self.assertRaisesRegex(ValueError, "zone", db.query, text, at=soon.replace(tzinfo=None))


class Freshness(unittest.TestCase):
    def test_a_query_sees_what_another_client_has_just_written(self) -> None:
        proxy = Proxy(self)
        subject = new_iri()
        for reader in (beam_rdf.connect(database().url), beam_rdf.connect(proxy.url)):
            for _ in range(20):
                written = database().update(f"INSERT DATA {{ <{subject}> <urn:has> [] }}").version
                self.assertGreaterEqual(reader.query("ASK {}").version or (), written)
        self.assertFalse(any("Beam-Session" in exchange.headers for exchange in proxy.seen))

    def test_a_session_is_an_option(self) -> None:
        proxy = Proxy(self)
        for is_session, at in ((True, None), (False, "recent")):
            db = beam_rdf.connect(proxy.url, session=is_session)
            written = db.update(f"INSERT DATA {{ <{new_iri()}> <urn:n> 1 }}").version
            db.query("ASK {}", at=at)
            self.assertEqual(proxy.seen[-1].headers["Beam-Session"], str(written))
        self.assertRaisesRegex(TypeError, "True or False", beam_rdf.connect, proxy.url, session=written)

    def test_a_query_can_name_its_greatest_age(self) -> None:
        written = database().update(f"INSERT DATA {{ <{new_iri()}> <urn:n> 1 }}").version
        reader = beam_rdf.connect(database().url)
        for max_age in (0, 1e-7, timedelta(microseconds=5)):
            self.assertGreaterEqual(reader.query("ASK {}", max_age=max_age).version or (), written)
        self.assertRaisesRegex(beam_rdf.BeamError, "only one of them", reader.query, "ASK {}", at=written, max_age=0.2)
        for wrong in (-1, math.nan, "200ms"):
            self.assertRaisesRegex(ValueError, "number of seconds", reader.query, "ASK {}", max_age=wrong)

    def test_only_a_session_depends_on_its_version(self) -> None:
        with beam_rdf.serve(program=BEAM, session=True) as session:
            plain = beam_rdf.connect(session.url)
            session.session = plain.session = "9.1"
            self.assertRaises(beam_rdf.VersionError, session.query, "ASK {}")
            self.assertTrue(plain.transact(lambda transaction: transaction.query("ASK {}")))


class Bindings(unittest.TestCase):
    def test_values_come_back_as_they_were_bound(self) -> None:
        india = timezone(timedelta(hours=5, minutes=30))
        values = [
            *(AWKWARD_TEXT, "", "urn:a", "<urn:a>", "_:b", "1", IRI("urn:é"), Literal("chat", language="fr-CA")),
            *(True, 0, -(10**5000), 0.1, 1e300, -math.inf, Decimal("1.50"), Decimal("1E+30"), b"\x00\xff"),
            *(date(1, 1, 1), time(1, 2, 3, 400), timedelta(days=-1, microseconds=5), timedelta()),
            *(datetime(2020, 1, 2, 3, 4, 50, 600, india), datetime.fromisoformat("2020-01-02T03:04:00")),
            *(Literal("x", "urn:type"), Literal("x", XSD + "integer")),
            TripleTerm(IRI("urn:a"), IRI("urn:b"), Literal(AWKWARD_TEXT)),
        ]
        db = database()
        subject = new_iri()
        for position, value in enumerate(values):
            db.update("INSERT { ?s ?p ?value } WHERE {}", {"s": subject, "?p": IRI(f"urn:p{position}"), "value": value})
        stored = {row.p: row.o for row in db.query("SELECT ?p ?o { ?s ?p ?o }", {"s": subject})}
        for position, value in enumerate(values):
            with self.subTest(position):
                self.assertIs(type(stored[f"urn:p{position}"]), type(value))
                self.assertTrue(stored[f"urn:p{position}"] == value)
                self.assertTrue(db.query("ASK { ?s ?p ?o }", {"s": subject, "o": value}))

    def test_terms_of_other_libraries(self) -> None:
        cases: list[tuple[object, object]] = [
            (rdflib.URIRef("urn:a"), IRI("urn:a")),
            (rdflib.Literal("urn:a"), Literal("urn:a")),
            (rdflib.Literal("chat", lang="fr"), Literal("chat", language="fr")),
            (rdflib.Literal(5), Literal("5", XSD + "integer")),
            (numpy.int64(5), Literal("5", XSD + "integer")),
            (numpy.float64("inf"), Literal("INF", XSD + "double")),
            (numpy.bool_(True), Literal("true", XSD + "boolean")),
            (numpy.datetime64("2020-01-01T00:00:10", "ns"), Literal("2020-01-01T00:00:10", XSD + "dateTime")),
        ]
        times = [
            (pandas.Timedelta(1500, "ns"), "PT0.0000015S", "dayTimeDuration"),
            (pandas.Timedelta(-1, "ns"), "-PT0.000000001S", "dayTimeDuration"),
            (numpy.timedelta64(1500, "ps"), "PT0.0000000015S", "dayTimeDuration"),
            (numpy.timedelta64(10**12, "D"), "P1000000000000D", "dayTimeDuration"),
            (numpy.timedelta64(5, "15m"), "PT1H15M", "dayTimeDuration"),
            (numpy.timedelta64(-14, "M"), "-P1Y2M", "yearMonthDuration"),
            (numpy.datetime64("12000-01-01"), "12000-01-01", "date"),
            (numpy.datetime64("-0044-03"), "-0044-03-01", "date"),
            (numpy.datetime64("12000-01-01T10"), "12000-01-01T10:00:00", "dateTime"),
            (numpy.datetime64("2020-01-01T00:00:00.50"), "2020-01-01T00:00:00.5", "dateTime"),
            (pandas.Timestamp("2020-01-01T00:00:00.00000001Z"), "2020-01-01T00:00:00.00000001Z", "dateTime"),
        ]
        cases += [(value, Literal(text, XSD + datatype)) for value, text, datatype in times]

        bindings = {rdflib.Variable(f"v{n}"): value for n, (value, _) in enumerate(cases)}
        columns = " ".join(f"(?{name} AS ?as_{name})" for name in bindings)
        row = next(database().query(f"SELECT {columns} {{}}", bindings).terms())
        self.assertEqual([repr(term) for term in row], [repr(term) for _, term in cases])

    def test_a_blank_node_of_a_result_can_be_bound(self) -> None:
        db = database()
        graph = new_iri()
        db.load(data="[] <urn:n> 1 . [] <urn:n> 2 .", graph=graph)
        node = db.query("SELECT ?s { GRAPH ?g { ?s <urn:n> 2 } }", {"g": graph}).scalar()
        self.assertIsInstance(node, BlankNode)
        for bound in (node, rdflib.BNode(node[2:])):
            self.assertEqual(db.query("SELECT ?n { ?s <urn:n> ?n }", {"s": bound}).scalar(), 2)

    def test_nothing_is_sent_for_what_is_no_term(self) -> None:
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url)
        for value in (None, {1: 2}, rdflib.Variable("x")):
            self.assertRaises(TypeError, db.update, "DELETE WHERE { ?s ?p ?o }", {"s": value})
        for invalid in (
            IRI("urn:a> <urn:b"),
            IRI("a"),
            BlankNode("_:a b"),
            Literal("a", language="e n"),
            Decimal("NaN"),
            numpy.timedelta64("NaT", "s"),
            numpy.datetime64("NaT", "s"),
            time(1, tzinfo=timezone(timedelta(seconds=30))),
        ):
            self.assertRaises(ValueError, db.query, "ASK {}", {"s": invalid})
        self.assertRaises(ValueError, db.query, "ASK {}", {"a b": 1})
        self.assertRaises(ValueError, db.update, "", key="a\r\nHost: b")
        wrong: list[tuple[type[Exception], str, dict[str, Any]]] = [
            (TypeError, "`key`", {"key": 1.5}),
            (TypeError, "`timeout`", {"timeout": "5"}),
            (TypeError, "`infer`", {"parameters": {"infer": None}}),
            (ValueError, "twice", {"timeout": 1, "parameters": {"timeout": 2}}),
            (ValueError, "`at`", {"parameters": {"at": "1.1"}}),
            (ValueError, "LIMIT", {"parameters": {"limit": 1}}),
        ]
        for error, message, arguments in wrong:
            self.assertRaisesRegex(error, message, db.update, "", **arguments)
        self.assertEqual(proxy.seen, [])

    def test_keys_and_parameters_may_be_numbers(self) -> None:
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url, timeout=100)
        for key in (17, uuid.uuid4()):
            db.update("INSERT DATA {}", key=key, parameters={"timeout": 50})
            self.assertEqual(proxy.seen[-1].headers["Idempotency-Key"], str(key))
            self.assertEqual(proxy.seen[-1].body.split(b"&")[1:], [b"timeout=50.000000"])


class Loads(unittest.TestCase):
    def test_every_kind_of_source(self) -> None:
        db = database()
        turtle = "@prefix : <urn:> .\r\n:a :b 'é' .\r\n"
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory, 'ä "b&c.ttl.gz')
            path.write_bytes(gzip.compress(turtle.encode()))
            reading, writing = os.pipe()
            os.write(writing, turtle.encode())
            os.close(writing)
            with open(reading, "rb") as pipe, gzip.open(path, "rt", encoding="utf-8") as text:
                sources = (path, str(path), pipe, text, io.BytesIO(turtle.encode("utf-16")), turtle.encode("utf-8-sig"))
                for source in sources:
                    graph = new_iri()
                    self.assertEqual(db.load(source, graph).facts, 1)
                    self.assertEqual(db.query(f"SELECT ?o {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}").scalar(), "é")

            # Only the name tells the format of a file whose first statement is long.
            path = Path(directory, "long.nt")
            path.write_text(f'<urn:long> <urn:b> "{"x" * 100_000}" .')
            self.assertEqual(db.load(path, new_iri()).facts, 1)

        xml = (
            f"""<?xml version="1.0" encoding="ISO-8859-1"?><r:RDF xmlns:r="{rdflib.RDF}"><r:Bag r:value="é"/></r:RDF>"""
        )
        bag = new_iri()
        db.load(data=xml, graph=bag)
        self.assertTrue(db.query(f"ASK {{ GRAPH <{bag}> {{ ?s ?p 'é' }} }}"))

        db.load(data=f"<{graph}> {{ <urn:a> <urn:b> 2 }}", format="trig")
        self.assertEqual(len(db.query(f"SELECT ?o {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}")), 2)
        db.load(data="<urn:a> <urn:b> 3 .", graph=graph, replace=True)
        self.assertEqual(db.query(f"SELECT ?o {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}").scalar(), 3)
        self.assertRaisesRegex(ValueError, "as `data`", db.load, turtle)
        self.assertRaises(FileNotFoundError, db.load, "missing.ttl")

    def test_a_directory_is_loaded_with_its_contexts(self) -> None:
        db, graph = database(), new_iri()
        with tempfile.TemporaryDirectory() as name:
            records, copy = Path(name, "records"), Path(name, "copy.json")
            (records / "more").mkdir(parents=True)
            copy.write_text('{"@context": {"name": "urn:copy"}}')
            (records / "z.json").write_text('{"@context": {"name": "urn:beside"}}')
            (records / "README.md").write_text("# Records")
            for number, context in enumerate(["../z.json", "https://example.org/c?v=1", "https://schema.org"]):
                (records / "more" / f'é "{number}".jsonld').write_text(f'{{"@context": "{context}", "name": "Ada"}}')
            self.assertRaisesRegex(beam_rdf.ParseError, "example.org/c", db.load, records, graph)
            self.assertEqual(db.load(records, graph, contexts={"https://example.org/c?v=1": copy}).facts, 3)
        predicates = {str(row.p) for row in db.query(f"SELECT ?p {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}")}
        self.assertEqual(predicates, {"urn:beside", "urn:copy", "http://schema.org/name"})

    def test_a_directory_has_rdf_under_any_name_and_no_old_copy(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            Path(name, "a.nt").write_text("<urn:a> <urn:p> 'a' .".replace("'", '"'))
            Path(name, "dump.txt").write_text("# people\n@prefix : <urn:> . :b :p 1 .")
            Path(name, "part-00000.gz").write_bytes(gzip.compress(b"<urn:c> <urn:p> <urn:d> ."))
            Path(name, "notes.txt").write_text("These are the people.")
            Path(name, "wide").write_text("<urn:e> <urn:p> <urn:d> .", "utf-16")
            self.assertEqual(database().load(name, new_iri()).facts, 4)
            Path(name, "damaged").write_text("oops\n<urn:f> <urn:p> <urn:d> .")
            self.assertRaisesRegex(beam_rdf.BeamError, "damaged", database().load, name, new_iri())
            Path(name, "a.nt.bak").write_text("<urn:old> <urn:p> <urn:d> .")
            self.assertRaisesRegex(ValueError, "a.nt.bak", database().load, name, new_iri())

    def test_a_repeated_load_doubles_no_blank_node_unless_it_is_asked_to(self) -> None:
        db, graph = database(), new_iri()
        count = f"SELECT (COUNT(*) AS ?n) {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}"
        for _ in range(2):
            db.load(data="[] <urn:p> 1 .", graph=graph)
        self.assertEqual(db.query(count).scalar(), 1)
        db.load(data="[] <urn:p> 1 .", graph=graph, blank_nodes="new")
        self.assertEqual(db.query(count).scalar(), 2)

    def test_a_load_warns_of_keys_that_it_drops(self) -> None:
        with self.assertWarnsRegex(beam_rdf.BeamWarning, "nmae"):
            database().load(data='{"@id": "urn:a", "urn:p": 1, "nmae": "Ada"}', graph=new_iri(), format="jsonld")

    def test_a_load_reports_what_its_options_have_done(self) -> None:
        db, graph = database(), new_iri()
        text = "<< <a> <p> 1 >> <by> <x|y> .\n<< <a> <p> 1 >> <by> 'é' .\noops .".encode("latin-1")
        options: dict[str, Any] = {"base": "urn:e/", "encoding": "latin1", "rdf_star": True, "skip_invalid": True}
        findings = db.load(data=text, graph=graph, format="ttl", odd_terms="repair", **options).findings
        self.assertEqual((findings.skipped, findings.repaired), (1, 1))
        self.assertIn("x%7Cy", findings.repairs[0])
        self.assertTrue(db.query(f"ASK {{ GRAPH <{graph}> {{ ?one <urn:e/by> 'é', <urn:e/x%7Cy> }} }}"))

    def test_an_encoding_is_only_for_bytes(self) -> None:
        graph = new_iri()
        database().load(data='<urn:a> <urn:p> "é" .', graph=graph, format="nt", encoding="latin1")
        self.assertTrue(database().query(f"ASK {{ GRAPH <{graph}> {{ ?s ?p 'é' }} }}"))

    def test_literals_can_have_the_form_of_tdb2(self) -> None:
        graph = new_iri()
        database().load(data="<urn:a> <urn:p> 007 .", graph=graph, format="ttl", literals="tdb2")
        self.assertTrue(database().query(f"ASK {{ GRAPH <{graph}> {{ ?s ?p 7 }} }}"))

    def test_an_empty_input_replaces_a_graph_only_if_that_is_allowed(self) -> None:
        graph = new_iri()
        has_facts = f"ASK {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}"
        database().load(data="<urn:a> <urn:p> 1 .", graph=graph, format="ttl")
        with self.assertRaisesRegex(beam_rdf.BeamError, "allow-empty"):
            database().load(data="", graph=graph, format="ttl", replace=True)
        self.assertTrue(database().query(has_facts))
        database().load(data="", graph=graph, format="ttl", replace=True, allow_empty=True)
        self.assertFalse(database().query(has_facts))

    def test_a_mistake_early_in_a_large_file_is_reported(self) -> None:
        graph = new_iri()
        with self.assertRaises(beam_rdf.ParseError) as raised:
            database().load(
                data="<urn:a> <urn:b> 1 .\nwrong\n" + "<urn:a> <urn:b> 1 .\n" * 1_000_000, graph=graph, format="ttl"
            )
        self.assertEqual(raised.exception.line, 2)
        self.assertFalse(database().query(f"ASK {{ GRAPH <{graph}> {{ ?s ?p ?o }} }}"))


class Access(unittest.TestCase):
    def test_a_full_quota_is_a_limit(self) -> None:
        beam("database", "create", "small", "--quota", "1KiB")
        db = beam_rdf.connect(database().url, database="small")
        with self.assertRaisesRegex(beam_rdf.LimitError, "quota") as raised:
            for _ in range(100):
                db.update(f"INSERT DATA {{ <urn:a> <urn:b> '{secrets.token_hex(40_000)}' }}")
        self.assertEqual((raised.exception.status, raised.exception.code), (507, "storage"))

    def test_errors_have_types(self) -> None:
        db = database()
        with self.assertRaises(beam_rdf.ParseError) as raised:
            db.query("SELECT *\n{")
        error = pickle.loads(pickle.dumps(raised.exception))
        self.assertEqual((error.line, error.column, error.status, error.code), (2, 1, 400, "invalid"))
        self.assertRaises(beam_rdf.VersionError, db.query, "ASK {}", at="1.99999999")
        self.assertRaises(beam_rdf.NotFoundError, beam_rdf.connect(db.url, database="missing").query, "ASK {}")
        self.assertRaises(
            beam_rdf.TimeLimitError, db.query, f"SELECT (SUM(?d0 * ?d11) AS ?n) {{ {numbers(12)} }}", timeout=0.2
        )

        key = new_iri()
        db.update("INSERT DATA { <urn:a> <urn:b> 1 }", key=key)
        self.assertRaisesRegex(
            beam_rdf.RequestError, "another write", db.update, "INSERT DATA { <urn:a> <urn:b> 2 }", key=key
        )
        for url in ("localhost:7080", "ftp://a", "http://user:secret@a", "http://a/?query=", "http://a:b"):
            self.assertRaises(ValueError, beam_rdf.connect, url)
        self.assertRaises(ValueError, beam_rdf.connect, db.url, database="../a")

    def test_an_empty_list_of_graphs_is_refused(self) -> None:
        with self.assertRaisesRegex(ValueError, "would restrict nothing"):
            database().query("ASK {}", parameters={"default-graph-uri": []})

    def test_a_token_travels_in_clear_only_on_this_machine(self) -> None:
        # Nothing is sent before the first call.
        remote = "http://beam.example:7080"
        self.assertRaisesRegex(ValueError, "allow_unencrypted", beam_rdf.connect, ["http://localhost", remote], "t")
        self.assertEqual(beam_rdf.connect(remote, "t", allow_unencrypted=True).database, "default")
        self.assertEqual(beam_rdf.connect("http://[::1]:7080", "t").database, "default")

    def test_tls_tokens_and_databases(self) -> None:
        directory = database().directory
        request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        files = ["-keyout", "https.key", "-out", "https.pem"]
        subprocess.run(["openssl", *request.split(), *files], cwd=directory, check=True, capture_output=True)
        beam("database", "create", "shop")
        token = beam("token", "create", "shop", "--role", "writer", "--database", "shop")
        gateway = Gateway("--tls-cert", "https.pem", "--tls-key", "https.key", "--tokens", "tokens.json")
        self.addCleanup(gateway.kill)
        authority = directory / "https.pem"

        shop = beam_rdf.connect(gateway.url, token + "\n", "shop", tls_ca=authority)
        with shop.changes() as feed:
            shop.transact(lambda transaction: transaction.update("INSERT DATA { <urn:shop> <urn:n> 1 }"))
            self.assertEqual(next(feed).inserted[0].subject, "urn:shop")
        self.assertEqual(shop.query("SELECT ?s { ?s ?p ?o }").scalar(), "urn:shop")
        self.assertFalse(database().query("ASK { <urn:shop> ?p ?o }"))
        self.assertNotIn(token, repr(shop))

        self.assertRaises(beam_rdf.TlsError, beam_rdf.connect(gateway.url, token).query, "ASK {}")
        other_name = beam_rdf.connect(gateway.url.replace("127.0.0.1", "localhost"), token, tls_ca=authority)
        self.assertRaisesRegex(beam_rdf.TlsError, "mismatch", other_name.update, "CLEAR ALL")

        variables = {"BEAM_URL": f"{gateway.url}/db/shop/sparql", "BEAM_TOKEN": token, "BEAM_TLS_CA": str(authority)}
        with mock.patch.dict(os.environ, variables):
            self.assertTrue(beam_rdf.connect().query("ASK { <urn:shop> ?p ?o }"))
            self.assertRaises(beam_rdf.AccessError, beam_rdf.connect(gateway.url, tls_ca=authority).query, "ASK {}")

    def test_the_token_goes_to_no_other_host(self) -> None:
        other = Proxy(self)
        redirecting = Proxy(self, usually=lambda exchange: response(307, {"location": other.url + exchange.target}))
        self.assertRaises(beam_rdf.ProtocolError, beam_rdf.connect(redirecting.url, "secret").query, "ASK {}")

        location = {"location": f"{other.url}/repositories/a/transactions/b"}
        naming_other = Proxy(self, passed_on, usually=lambda _: response(201, location))
        with mock.patch.dict(os.environ, {"http_proxy": other.url}):
            beam_rdf.connect(naming_other.url, lambda: "secret").transaction().rollback()
        self.assertEqual([exchange.headers["Authorization"] for exchange in naming_other.seen], ["Bearer secret"] * 3)
        self.assertEqual(other.seen, [])


class Sharing(unittest.TestCase):
    def test_threads_and_forked_children_get_their_own_answers(self) -> None:
        db = database()

        def reads_own_writes(count: int) -> bool:
            subject = new_iri()
            db.update(f"INSERT DATA {{ <{subject}> <urn:n> {count} }}")
            return all(db.query(f"SELECT ?n {{ <{subject}> ?p ?n }}").scalar() == count for _ in range(10))

        with ThreadPoolExecutor(6) as threads:
            self.assertTrue(all(threads.map(reads_own_writes, range(12))))

        # The child inherits idle connections, and a lock that nothing there will release.
        with db._gateways.session_lock:
            child = os.fork()
            if child == 0:
                try:
                    is_right = reads_own_writes(-1)
                    db.close()
                    os._exit(0 if is_right else 1)
                finally:
                    os._exit(2)
        self.assertTrue(reads_own_writes(-2))
        self.assertEqual(os.waitpid(child, 0)[1], 0)
        self.assertTrue(reads_own_writes(-3))
