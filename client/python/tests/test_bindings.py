"""Bindings that would silently do something else, and bindings with many values."""

import json
import math
import unittest
from collections import Counter
from typing import Any

import beam_rdf
import numpy  # type: ignore[import-not-found, unused-ignore]
import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]
import rdflib  # type: ignore[import-not-found, unused-ignore]
from beam_rdf import IRI, XSD, BlankNode, Literal, TripleTerm
from beam_rdf._outline import outline
from harness import (
    AWKWARD_TEXT,
    Exchange,
    Proxy,
    answer_lost,
    database,
    new_database,
    new_iri,
    passed_on,
    stored,
)

PREFIX = "PREFIX : <urn:> "
ITEMS = PREFIX + ":a :n 1, 2 ; :tag 'x' . :b :n 3 ; :tag 'y' . :c :n 4 . :g { :a :n 5 . :c :n 6 }"
SOME = [IRI("urn:a"), IRI("urn:b"), IRI("urn:a"), IRI("urn:none")]
VALUES = "VALUES ?s { :a :b :a :none }"


def items() -> beam_rdf.Client:
    db = new_database()
    db.load(data=ITEMS, format="trig")
    return db


class Names(unittest.TestCase):
    def test_a_misspelt_name_changes_nothing(self) -> None:
        db = items()
        before = stored(db)
        pairs = [("item", name) for name in ("itme", "Item", "items", "itm", "iten", "item_")]
        pairs += [("id", "di"), ("s", "S"), ("orderId", "order_id"), ("person", "who")]
        for variable, name in pairs:
            for value in (IRI("urn:a"), SOME):
                with self.subTest(name), self.assertRaisesRegex(ValueError, rf"no \?{name},"):
                    db.update(f"DELETE WHERE {{ ?{variable} <urn:n> ?o }}", {name: value})
        with self.assertRaisesRegex(ValueError, "itme"), db.transaction() as transaction:
            transaction.update("DELETE WHERE { ?item <urn:n> ?o } # ?itme", {"itme": IRI("urn:a")})
        self.assertEqual(stored(db), before)

    def test_an_unknown_name_needs_an_option(self) -> None:
        text = r"PREFIX : <urn:> INSERT { ?item <urn:p?x> '?x', '''it's ?x''', :a\?x, ?o } WHERE {} # ?x"
        bindings = {"item": new_iri(), "x": 1}
        self.assertRaisesRegex(ValueError, r"no \?x", database().update, text, bindings)
        self.assertEqual(database().update(text, bindings, parameters={"allow-unused-bindings": True}).inserted, 3)
        with self.assertRaisesRegex(ValueError, r"query has no \?other"):
            database().query("SELECT ?item {}", {"other": [1, 2]})

    def test_a_name_may_have_a_sign_and_any_letters(self) -> None:
        updated = database().update("INSERT { $s <urn:p> ?größe } WHERE {}", {"?s": new_iri(), "größe": 1})
        self.assertEqual(updated.inserted, 1)

    def test_nothing_is_not_taken_for_no_restriction(self) -> None:
        nothing: Any
        for nothing in ([], (), set(), ""):
            with self.assertRaisesRegex(TypeError, "`bindings` is a dict"):
                database().update("DELETE WHERE { ?s <urn:never> ?o }", nothing)
        with self.assertRaisesRegex(ValueError, "would restrict nothing"):
            database().query("ASK {}", parameters={"default-graph-uri": ""})

    def test_a_variable_is_bound_once(self) -> None:
        for bindings in ({"a": 1, "?a": 2}, {"a": 1, "?a": [2]}, {("a", "a"): [(1, 2)]}):
            self.assertRaisesRegex(ValueError, "twice", database().query, "SELECT ?a {}", bindings)


class Kinds(unittest.TestCase):
    def test_the_places_where_no_literal_can_stand(self) -> None:
        # The first letter of a variable names its role, and `o` stands for none.
        texts = [
            "SELECT ?o { ?s ?p ?o, ?o2 ; ?p2 ?o3 ; a ?o4 . ?s2 :a/:b* 1.5 . ?s3 (:a|:b)+ 'x'@en ; :c ?o5 }",
            "ASK { GRAPH ?g { ?s :a [ ?p ?o ; :b (?o2 [ ?p2 ?o3 ]) ] } OPTIONAL { ?s2 !:a '1'^^:b } ?s3 a ?o }",
            "ASK { FILTER(?o < ?o2 && EXISTS { ?s a ?o }) ?s2 a ?o FILTER NOT EXISTS { ?s3 a ?o } ?s4 a ?o }",
            "ASK { FILTER regex(?o, ?o2) BIND(?o AS ?o3) VALUES (?o ?o2) { (1 2) } VALUES ?o { 1 2 } ?s a ?o }",
            "ASK { { SELECT ?o ?o2 (SUM(?o3) AS ?o4) { ?s ?p ?o } GROUP BY ?o ?o2 ?o3 } SERVICE ?o { ?s2 a ?o } }",
            "ASK { ?o ^:name ?o2 . ?o3 (^:name|:b)/:c ?o2 . ?s :d ?o ; ^:e ?o2 }",
            "ASK { << ?s ?p ?o >> :a <<( ?s2 ?p2 ?o )>> ~ ?s3 {| ?p3 ?o |} ; ?p4 ?o }",
            "ASK { (?o ?o2) text:query (:label ?o3) } ORDER BY ?o ?o2 ?o3 VALUES ?o { 1 }",
            "DELETE { GRAPH ?g { ?s ?p ?o } } INSERT { ?s2 :a ?o ?s3 :a ?o } WHERE {} ; DELETE WHERE { ?s4 a ?o }",
            "DESCRIBE ?s ?s2 { :a :b ?o } ORDER BY ?o",
            "ASK {" + "{" * 2000 + "?s a ?o" + "}" * 2001,
        ]
        roles = {"s": "subject", "p": "predicate", "g": "graph"}
        for text in texts:
            with self.subTest(text[:100]):
                found = outline(text)
                self.assertIsNone(found.unpaired)
                self.assertEqual(found.roles, {name: roles[name[0]] for name in found.variables if name[0] != "o"})

    def test_a_str_is_refused_there(self) -> None:
        db = items()
        text = "SELECT * { GRAPH ?g { ?s ?p ?o } }"
        for name, role in {"s": "subject", "p": "predicate", "g": "graph"}.items():
            for value in ("urn:a", numpy.str_("urn:a"), [IRI("urn:b"), "urn:a"], pandas.Series(["urn:a"])):
                self.assertRaisesRegex(TypeError, rf"{role}.*IRI\('urn:a'\)", db.query, text, {name: value})
        self.assertRaisesRegex(TypeError, "subject", db.update, "INSERT { ?s <urn:n> 1 } WHERE {}", {"s": "urn:a"})
        with db.transaction() as transaction:
            self.assertRaisesRegex(TypeError, "subject", transaction.query, text, {"s": "urn:a"})

        self.assertEqual([len(db.query(text, {"s": each})) for each in (Literal("a"), rdflib.Literal("a"))], [0, 0])
        self.assertEqual(len(db.query(text, {"s": rdflib.URIRef("urn:a")})), 1)
        self.assertEqual(db.query("SELECT ?who { ?tag ^<urn:tag> ?who }", {"tag": "x"}).scalar(), "urn:a")

    def test_a_missing_value_is_refused(self) -> None:
        db = items()
        frame = db.query(
            PREFIX + "SELECT * { VALUES ?s { :c :a } OPTIONAL { ?s :tag ?tag } } ORDER BY DESC(?s)"
        ).to_pandas()
        text = "INSERT { <urn:x> <urn:tag> ?tag } WHERE {}"
        for value in (frame.tag[0], math.nan, numpy.float32("nan"), pandas.NA, frame.tag, [1, None], [math.nan]):
            self.assertRaisesRegex(TypeError, "missing value", db.update, text, {"tag": value})
        self.assertEqual(db.update(text, {"tag": Literal("NaN", XSD + "double")}).inserted, 1)


class ManyValues(unittest.TestCase):
    def test_iris_that_have_lost_their_class_are_refused(self) -> None:
        with self.assertRaisesRegex(TypeError, "look like IRIs"):
            database().query("ASK { ?s ?p ?o }", {"o": pandas.Series(["urn:a", "http://e.example/b"])})

    def test_queries_answer_as_with_values(self) -> None:
        db = items()
        # `@` marks the place of VALUES.
        texts = [
            "SELECT * { @ ?s :n ?n }",
            "SELECT (SUM(?n) AS ?sum) (COUNT(*) AS ?count) WHERE { @ ?s :n ?n }",
            "SELECT ?s (MAX(?n) AS ?most) { @ ?s :n ?n } GROUP BY ?s HAVING (COUNT(*) > 1)",
            "SELECT ?n { @ ?s :n ?n } ORDER BY DESC(?n) LIMIT 2",
            "SELECT (EXISTS { ?s :tag 'x' } AS ?has) # {\n FROM :g { @ OPTIONAL { ?s :n ?n } } VALUES ?x { '{' }",
            "select ?o { @ ?o :n ?n FILTER(?o = ?s) MINUS { ?s :tag 'y' } }",
            "ASK { @ ?s :n 4 }",
            "CONSTRUCT { ?s :m ?n } { @ GRAPH ?g { ?s :n ?n } }",
            "DESCRIBE ?s { @ ?s :tag 'y' }",
        ]
        pairs = [(text.replace("@", ""), text) for text in texts] + [
            ("SELECT * { SELECT ?s ?n { ?s :n ?n } }", "SELECT * { @ { SELECT ?s ?n { ?s :n ?n } } }"),
            ("SELECT ?s { { SELECT (?t AS ?s) { ?t :n 3 } } }", "SELECT ?s { @ ?s :n 3 }"),
            ("CONSTRUCT FROM :g WHERE { ?s :n ?n # }\n }", "CONSTRUCT { ?s :n ?n } FROM :g { @ ?s :n ?n }"),
            ("DESCRIBE ?s # none", "DESCRIBE ?s { @ }"),
            ("DESCRIBE ?s FROM :g ORDER BY ?s LIMIT 1", "DESCRIBE ?s FROM :g { @ } ORDER BY ?s LIMIT 1"),
        ]
        with db.transaction() as transaction:
            for text, written_out in pairs:
                with self.subTest(text):
                    expected = Counter(db.query(PREFIX + written_out.replace("@", VALUES)))
                    self.assertTrue(expected)
                    self.assertEqual(Counter(db.query(PREFIX + text, {"s": SOME})), expected)
                    self.assertEqual(Counter(db.stream(PREFIX + text, {"s": SOME})), expected)
                    self.assertEqual(Counter(transaction.query(PREFIX + text, {"s": SOME})), expected)

    def test_updates_change_what_they_would_with_values(self) -> None:
        pairs = [
            ("DELETE WHERE { ?s :n ?n }", "DELETE { ?s :n ?n } WHERE { @ ?s :n ?n }"),
            (
                "delete where { GRAPH ?g { ?s :n ?n } }",
                "DELETE { GRAPH ?g { ?s :n ?n } } WHERE { @ GRAPH ?g { ?s :n ?n } }",
            ),
            ("INSERT { ?s :seen true } WHERE {}", "INSERT { ?s :seen true } WHERE { @ }"),
        ]
        texts = [
            "WITH :g DELETE { ?s :n ?n } INSERT { ?s :m ?n } WHERE { @ ?s :n ?n }",
            "INSERT DATA { :d :n 7 } ; DELETE { ?s :n ?n } WHERE { @ ?s :n ?n } ; INSERT { ?s :m 1 } WHERE { @ }",
        ]
        for text, written_out in pairs + [(text.replace("@", ""), text) for text in texts]:
            with self.subTest(text):
                expected = items()
                expected.update(PREFIX + written_out.replace("@", VALUES))
                db = items()
                with db.transaction() as transaction:
                    transaction.update(PREFIX + text, {"s": SOME})
                    self.assertEqual(stored(transaction), stored(expected))
                    transaction.rollback()
                db.update(PREFIX + text, {"s": SOME})
                self.assertEqual(stored(db), stored(expected))

    def test_no_values_match_nothing(self) -> None:
        db = items()
        text = PREFIX + "DELETE WHERE { ?s :n ?n } ; INSERT { :d :has [] } WHERE {}"
        cases: list[Any] = [{"s": []}, {("s", "n"): []}, pandas.DataFrame({"s": []})]
        for bindings in cases:
            updated = db.update(text, bindings)
            self.assertEqual((updated.deleted, updated.inserted), (0, 1))
        self.assertRaisesRegex(ValueError, "no columns", db.update, text, pandas.DataFrame([]))

    def test_every_kind_of_collection(self) -> None:
        db = items()
        found = db.query(PREFIX + "SELECT ?s ?tag { ?s :tag ?tag }")
        frame = found.to_pandas()
        iris = list(frame.s)
        lists = [
            tuple(iris),
            set(iris),
            iter(iris),
            frame.s,
            frame.s.to_numpy(),
            frame[["s"]],
            found.to_arrow().select(["s"]),
        ]
        rows = [list(found), [tuple(row) for row in found], [row.to_dict() for row in found], frame[["tag", "s"]]]
        cases: list[Any] = [found, frame, found.to_arrow(), *({"s": each} for each in lists)]
        cases += [{("s", "tag"): each} for each in rows]
        cases += [
            {"tag": each} for each in (pyarrow.array(["x", "y"]), numpy.array(["x", "y"]), pandas.Index(["x", "y"]))
        ]
        cases += [{"s": iris, "n": range(9), "p": IRI("urn:n")}]
        for number, bindings in enumerate(cases):
            with self.subTest(number):
                result = db.query(PREFIX + "SELECT ?n { ?s :tag ?tag ; :n ?n ; ?p ?n } ORDER BY ?n", bindings)
                self.assertEqual([row.n for row in result], [1, 2, 3])

    def test_text_stays_text(self) -> None:
        values = [AWKWARD_TEXT, ")} DROP ALL #", "\\", "_:b", Literal("'''", language="en")]
        values.append(TripleTerm(IRI("urn:a"), IRI("urn:b"), Literal(" _:b ")))
        self.assertEqual(Counter(row.x for row in database().query("SELECT ?x {}", {"x": values})), Counter(values))

    def test_nothing_is_sent_that_would_mean_something_else(self) -> None:
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url)
        delete = "DELETE WHERE { ?s ?p ?o }"
        cases: list[tuple[type[Exception], str, str, Any]] = [
            (ValueError, "row 1 of 's'.*IRI", delete, {"s": [IRI("urn:a"), IRI("urn:a>)} #")]}),
            (ValueError, "name of a variable", delete, pandas.DataFrame({"o) {": [1]})),
            (ValueError, "blank node", delete, {"s": [BlankNode("_:b")]}),
            (ValueError, "one for each", delete, {("s", "o"): [(1, 2, 3)]}),
            (TypeError, "missing value in row 1", delete, {("p", "o"): [(IRI("urn:a"), 2), (IRI("urn:a"),)]}),
            (TypeError, "bind rows as", delete, [{"o": 1}]),
            (ValueError, "need a WHERE", "INSERT DATA { <urn:a> <urn:b> ?o }", {"o": [1]}),
            (ValueError, "sub-select", "DELETE { ?s ?p 1 } WHERE { SELECT ?s ?p { ?s ?p ?o } }", {"o": [1]}),
            (beam_rdf.ParseError, "column 16.*partner", "INSERT { ?s ?p ' } WHERE { ?s ?p ?o }", {"o": ["'"]}),
        ]
        for error, message, text, bindings in cases:
            with self.subTest(message):
                self.assertRaisesRegex(error, message, db.update, text, bindings)
        self.assertEqual(proxy.seen, [])

    def test_a_mistake_keeps_its_place(self) -> None:
        db = database()
        for text in (
            "DELETE WHERE { ?s\n<urn:é> 1 oops }",
            "DELETE WHERE { ?s\n?p 'é' } ; INSERT { ?s ?p 1 } WHERE { oops }",
        ):
            with self.assertRaises(beam_rdf.ParseError) as plain:
                db.update(text)
            with self.assertRaises(beam_rdf.ParseError) as bound:
                db.update(text, {"s": [IRI("urn:é")]})
            with self.assertRaises(beam_rdf.ParseError) as in_step, db.transaction() as transaction:
                transaction.update(text, {"s": [IRI("urn:é")]})
            for error in (bound.exception, in_step.exception):
                self.assertEqual((error.line, error.column), (plain.exception.line, plain.exception.column))
                self.assertTrue(str(error).startswith(str(plain.exception).splitlines()[0]), error)
        self.assertRaisesRegex(
            beam_rdf.ParseError, "value <urn:%zz>", db.query, "SELECT ?x {}", {"x": [IRI("urn:%zz")]}
        )

    def test_an_update_is_applied_once(self) -> None:
        db = new_database(Proxy(self, answer_lost).url)
        # The two sets yield the same numbers in different orders.
        for numbers in ({0, 8}, {8, 0}):
            db.update("INSERT { [] <urn:n> ?n } WHERE {}", {"n": set(numbers)}, key="once")
        self.assertEqual(len(stored(db)), 2)

    def test_ten_thousand_values_are_looked_up(self) -> None:
        proxy = Proxy(self, usually=passed_on)
        db = new_database(proxy.url)
        db.insert([(IRI(f"urn:s{number}"), IRI("urn:n"), number) for number in range(100_000)])
        wanted = [IRI(f"urn:s{number}") for number in range(10_000)]
        total = db.query("SELECT (SUM(?n) AS ?sum) { ?s <urn:n> ?n }", {"s": wanted}).scalar()
        self.assertEqual(total, sum(range(10_000)))

        sent = proxy.seen[-1]
        headers = {"Content-Type": sent.headers["Content-Type"]}
        _, _, plan = Exchange("POST", f"/db/{db.database}/api/plan?analyze=true", headers, sent.body).forward()
        self.assertEqual(max(operator["rows"] or 0 for operator in json.loads(plan)["operators"]), 10_000)
