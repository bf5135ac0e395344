"""Rows and data frames as facts."""

import math
import unittest
import uuid
import warnings
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest import mock

import beam_rdf
import numpy  # type: ignore[import-not-found, unused-ignore]
import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]
import rdflib  # type: ignore[import-not-found, unused-ignore]
from beam_rdf import IRI, XSD, BeamWarning, BlankNode, Literal, TripleTerm
from beam_rdf._values import to_term
from harness import AWKWARD_TEXT, Proxy, answer_lost, beam, new_database, stored

A = IRI("urn:a")
B = IRI("urn:b")
SHOP = f"""PREFIX : <urn:> PREFIX xsd: <{XSD}>
    :a :owner :ada ; :label "chat"@fr ; :name "A" ; :count 1 ; :price 1.5 ; :score "0.5"^^xsd:double ; :ok true ; :mixed 1 ;
       :day "2020-01-02"^^xsd:date ; :time "2020-01-02T00:00:00"^^xsd:dateTime ; :year "2020"^^xsd:gYear ;
       :instant "2020-01-02T03:04:05.5Z"^^xsd:dateTime ; :span "PT1H"^^xsd:dayTimeDuration ; :big {10**30} .
    _:b :owner _:c ; :label "chien"@fr ; :count 2 ; :price 20.125 ; :mixed :ada ; :score "NaN"^^xsd:double .
    :c :count 3 ; :mixed "drei"@de ."""
NAMES = ["owner", "label", "name", "price", "score", "ok", "mixed", "day", "time", "year", "instant", "span", "big"]
ALL_COLUMNS = "SELECT * { ?s <urn:count> ?count " + "".join(f"OPTIONAL {{ ?s <urn:{n}> ?{n} }}" for n in NAMES) + "}"


def facts(turtle: str) -> set[tuple[object, ...]]:
    db = new_database()
    db.load(data=f"PREFIX : <urn:> PREFIX xsd: <{XSD}> {turtle}", format="trig", blank_nodes="keep")
    return stored(db)


class Case(unittest.TestCase):
    def setUp(self) -> None:
        catching = warnings.catch_warnings()
        catching.__enter__()
        self.addCleanup(catching.__exit__, None, None, None)
        warnings.simplefilter("error", BeamWarning)

    def check(self, expected: set[tuple[object, ...]], rows: Any, *arguments: Any, **options: Any) -> None:
        """The client and a transaction store these facts, with and without `replace`."""
        for replace in (False, True):
            db = new_database()
            with db.transaction() as transaction:
                self.assertEqual(transaction.insert(rows, *arguments, replace=replace, **options), len(expected))
                self.assertEqual(stored(transaction), expected)
                transaction.rollback()
            inserted = db.insert(rows, *arguments, replace=replace, **options)
            self.assertEqual((stored(db), inserted.facts, inserted.version), (expected, len(expected), db.session))


class Layouts(Case):
    def test_every_kind_of_rows(self) -> None:
        expected = facts(":a :name 'Ada' ; :born 1815 . :b :name 'Bob' .")
        dicts: list[dict[str, Any]] = [{"id": "urn:a", "name": "Ada", "born": 1815}, {"id": "urn:b", "name": "Bob"}]
        frame = pandas.DataFrame(dicts).astype({"born": "Int64", "name": "category"})
        shuffled = frame.set_axis([7, 3]).iloc[::-1]
        tables = [pyarrow.Table.from_pylist(dicts), pyarrow.Table.from_pandas(shuffled)]
        for rows in (dicts, frame, shuffled, frame.set_index("id"), list(frame.itertuples(index=False)), *tables):
            with self.subTest(rows):
                self.check(expected, rows, "id", "urn:")
        self.check(expected, [(A, "Ada", 1815), (B, "Bob", None)], 0, {1: "urn:name", 2: "urn:born"})
        self.check(expected, frame.rename(columns={"name": "urn:name", "born": "urn:born"}), "id")
        self.check(set(), [], "id", "urn:")

    def test_declarations(self) -> None:
        frame = pandas.DataFrame(
            {
                "id": [7, 8],
                "by": ["A b/c>", None],
                "shop": [3, None],
                "see": ["urn:x", None],
                "label": ["chat", None],
                "count": [2, None],
                "price": [1e-7, None],
                "day": pandas.to_datetime(["2020-01-02", None]),
                "year": [2020, None],
                "code": [uuid.UUID(int=1), None],
            }
        )
        expected = facts(""":g { :n7 a :Order ; :by <urn:A%20b%2Fc%3E> ; :shop :s3 ; :see :x ; :label "chat"@fr-ca ;
            :count "2"^^xsd:int ; :price 0.0000001 ; :day "2020-01-02"^^xsd:date ; :year "2020"^^xsd:gYear ;
            :code <urn:uuid:00000000-0000-0000-0000-000000000001> . :n8 a :Order }""")
        options: dict[str, Any] = {
            "iris": {"id": "urn:n", "by": "urn:", "shop": "urn:s", "see": "", "code": "urn:uuid:"},
            "languages": {"label": "fr-CA"},
            "datatypes": {"count": XSD + "int", "price": XSD + "decimal", "day": XSD + "date", "year": XSD + "gYear"},
        }
        self.check(expected, frame, "id", "urn:", graph="urn:g", rdf_type="urn:Order", **options)

    def test_only_the_named_predicates_are_written(self) -> None:
        self.check(facts(":a :m 1 ."), [{"s": A, "n": 1, "other": object()}], "s", {"n": "urn:m"})

    def test_rows_that_are_facts(self) -> None:
        expected = facts(":a :p 1 . :g { _:b :p <<( _:b :p ' _:c ' )>> } _:g { :a :p 2 }")
        node = BlankNode("_:b")
        quoted = TripleTerm(node, IRI("urn:p"), Literal(" _:c "))
        rows = [
            ("urn:a", "urn:p", 1),
            (node, "urn:p", quoted, "urn:g"),
            (A, "urn:p", 2, BlankNode("_:g")),
            (A, A, None, None),
        ]
        self.check(expected, rows)
        self.check(expected, pandas.DataFrame([dict(zip("spog", row)) for row in rows], dtype=object))
        self.check(facts(":g { :a :p 'x'@en }"), rdflib.Graph().parse(data="<urn:a> <urn:p> 'x'@en ."), graph="urn:g")

    def test_the_facts_of_a_row_are_sent_together(self) -> None:
        proxy = Proxy(self)
        new_database(proxy.url).insert([(A, 1, 2), (B, 3, 4)], 0, "urn:", rdf_type="urn:T")
        self.assertEqual(
            [line.split()[0] for line in proxy.seen[0].body.splitlines()], [b"<urn:a>"] * 3 + [b"<urn:b>"] * 3
        )

    def test_the_example_of_the_manual(self) -> None:
        page = (Path(__file__).parents[3] / "docs/applications/python.md").read_text()
        example = page.split("### Insert rows and data frames")[1].split("```python\n")[1].split("```")[0]
        db = new_database()
        db.load(data="<urn:a> <urn:price> 2.5 .")
        exec(example, {"db": db, "pandas": pandas, "beam_rdf": beam_rdf})  # noqa: S102
        expected = """PREFIX ex: <https://example.org/> :a :price 3.0 .
            :order:7 ex:buyer :ada ; ex:note "gift"@en ; ex:total 12.5 . :order:8 ex:buyer :alan ; ex:total 80.0 ."""
        self.assertEqual(stored(db), facts(expected))

    def test_many_rows(self) -> None:
        rows = [{"s": number, "n": number} if number % 3 else {"s": number, "m": 1} for number in range(7)]
        expected = facts("".join(f":s{n} :n {n} ." if n % 3 else f":s{n} :m 1 ." for n in range(7)))
        with mock.patch("beam_rdf._quads._ROWS_AT_ONCE", 2), mock.patch("beam_rdf._documents._MEMORY_BYTES", 9):
            self.check(expected, rows, "s", "urn:", iris={"s": "urn:s"})
            with self.assertRaisesRegex(ValueError, "row 7 of 's'"):
                new_database().insert([*rows, {"s": ""}], "s", "urn:", iris={"s": "urn:s"})


class Cells(Case):
    def test_a_cell_is_the_term_that_a_binding_is(self) -> None:
        times = pandas.Series(["2020-01-02T03:04:10.500", "1960-01-01T00:00:00.000"]).astype("datetime64[ns]")
        columns: list[Any] = [
            [AWKWARD_TEXT, "", "_:b"],
            [0, -(2**63)],
            [0.1, 1e300, -0.0, math.inf],
            [True, False],
            [date(1, 1, 1)],
            [timedelta(days=-1, microseconds=5)],
            [b"\x00\xff"],
            times,
            times.astype("datetime64[s]"),
            times.astype("datetime64[ms]"),
            times.dt.floor("D").astype("datetime64[ms]"),
            times.dt.tz_localize("UTC"),
            times.dt.tz_localize(timezone(timedelta(hours=2))),
        ]
        objects: list[Any] = [
            [Decimal("1.50"), Decimal("1E+3")],
            [10**5000, numpy.float32(0.5), Literal("x", "urn:t"), B],
        ]
        for values in columns + objects:
            frame = pandas.DataFrame(
                {"s": "urn:a", "p": pandas.Series(values, dtype=object if len(values) == 4 else None)}
            )
            expected: set[tuple[object, ...]] = {(A, IRI("urn:p"), to_term(value), None) for value in values}
            is_in_arrow = any(values is each for each in columns)
            for rows in (frame, *([pyarrow.Table.from_pandas(frame)] if is_in_arrow else [])):
                with self.subTest(type=type(rows), dtype=frame.p.dtype):
                    db = new_database()
                    db.insert(rows, "s", "urn:")
                    self.assertEqual(stored(db), expected)

    def test_floats_become_the_terms_of_their_source(self) -> None:
        def written(values: Any, **options: Any) -> list[str]:
            db = new_database()
            db.insert(pandas.DataFrame({"s": [A] * len(values), "v": values}), "s", {"v": "urn:p"}, **options)
            return [str(row["o"]) for row in db.query("SELECT ?o { ?s ?p ?o }").terms()]

        self.assertEqual(written([800, None], datatypes={"v": XSD + "gYear"}), ["0800"])
        self.assertEqual(written([1234, None], datatypes={"v": XSD + "string"}), ["1234"])
        self.assertEqual(written(numpy.float32([19.99]), datatypes={"v": XSD + "decimal"}), ["19.99"])
        for options in ({"iris": {"v": "urn:r:"}}, {"datatypes": {"v": XSD + "integer"}}):
            with self.assertRaisesRegex(ValueError, "may have lost digits"):
                written([9007199254740993, None], **options)
            with self.assertRaisesRegex(ValueError, "may have lost digits"):
                written(numpy.float32([16777217]), **options)

    def test_missing_values_make_no_fact(self) -> None:
        missing = [None, math.nan, pandas.NA, pandas.NaT, numpy.datetime64("NaT", "s"), numpy.float32("nan")]
        self.check(set(), [{"s": A, "p": value} for value in missing], "s", "urn:")
        types = ["float64", "Int64", "boolean", "string", "object", "datetime64[ns]", "timedelta64[ns]", "category"]
        frame = pandas.DataFrame({"s": ["urn:a"], **{name: pandas.Series([None], dtype=name) for name in types}})
        self.check(set(), frame, "s", "urn:")
        self.check(set(), pyarrow.Table.from_pandas(frame), "s", "urn:")

    def test_text_stays_text(self) -> None:
        rows = [{"s": "x> <urn:b> 1 . <y", "a> 1 . #é": AWKWARD_TEXT}]
        subject = IRI("urn:x%3E%20%3Curn%3Ab%3E%201%20.%20%3Cy")
        expected = (subject, IRI("urn:a%3E%201%20.%20%23é"), Literal(AWKWARD_TEXT), None)
        self.check({expected}, rows, "s", "urn:", iris={"s": "urn:"})

    def test_text_that_looks_like_iris_is_refused(self) -> None:
        rows = [{"s": A, "p": "urn:b"}]
        self.assertRaisesRegex(ValueError, r"iris=\['p'\]", new_database().insert, rows, "s", "urn:")
        self.check(facts(":a :p :b ."), rows, "s", "urn:", iris=["p"])
        self.check(facts(":a :p 'urn:b' ."), rows, "s", "urn:", datatypes={"p": XSD + "string"})

    def test_a_mistake_is_named_and_nothing_is_sent(self) -> None:
        proxy = Proxy(self)
        db = beam_rdf.connect(proxy.url)
        noon = datetime(2020, 1, 2, 12, tzinfo=UTC)
        evil = "urn:a> <urn:b> 1 . #"
        cases: list[tuple[type[Exception], str, dict[str, Any]]] = [
            (ValueError, "`subject` names the column 'id'", {"subject": "id"}),
            (ValueError, "as `subject`", {"subject": None, "predicates": None}),
            (ValueError, "`predicates` names", {"predicates": {"q": "urn:q"}}),
            (ValueError, "without `predicates`", {"predicates": None}),
            (ValueError, "`predicates`:", {"predicates": evil}),
            (ValueError, "predicate of 'p'", {"predicates": {"p": evil}}),
            (ValueError, "`graph`", {"graph": evil}),
            (ValueError, "`rdf_type`", {"rdf_type": evil}),
            (ValueError, "`iris` of 'p'", {"iris": {"p": evil}}),
            (ValueError, "`datatypes` of 'p'", {"datatypes": {"p": evil}}),
            (ValueError, "language tag", {"languages": {"p": "en . #"}}),
            (ValueError, "`languages` names", {"languages": {"q": "en"}}),
            (ValueError, "only one of", {"iris": ["p"], "languages": {"p": "en"}}),
            (TypeError, "list of columns", {"iris": "p"}),
            (TypeError, "is a dict", {"languages": "en"}),
            (TypeError, "row 0 of 'p'.*no text", {"languages": {"p": "en"}}),
            (ValueError, "row 0 of 'p'.*1.5", {"datatypes": {"p": XSD + "integer"}}),
            (ValueError, "row 0 of 'p'.*date", {"rows": [{"s": A, "p": noon}], "datatypes": {"p": XSD + "date"}}),
            (ValueError, "row 1 of 's'.*missing", {"rows": [{"s": A, "p": 1}, {"p": 1}]}),
            (ValueError, "row 0 of 's'.*prefix", {"rows": [{"s": evil, "p": 1}]}),
            (ValueError, "row 0 of 's'.*prefix", {"rows": [{"s": "_:b", "p": 1}]}),
            (ValueError, "row 0 of 'p'.*IRI", {"rows": [{"s": A, "p": IRI(evil)}]}),
            (ValueError, "row 0 of 'p'.*surrogate", {"rows": [{"s": A, "p": "\ud800"}]}),
            (TypeError, "row 0 of 'p'.*explode", {"rows": [{"s": A, "p": [1]}]}),
            (ValueError, "no fact", {"rows": [{"s": A}]}),
            (TypeError, "list of dicts", {"rows": {"s": A}}),
            (ValueError, "several columns", {"rows": pandas.DataFrame([[A, 1, 2]], columns=["s", "p", "p"])}),
        ]
        as_facts: dict[str, Any] = {"subject": None, "predicates": None}
        cases += [
            (ValueError, "cannot be a predicate", {"rows": [(A, BlankNode("_:b"), 1)], **as_facts}),
            (ValueError, "row 1 has no object", {"rows": [(A, A, 1), (A, A)], **as_facts}),
            (ValueError, "leave `graph` out", {"rows": [(A, A, 1, A)], "graph": B, **as_facts}),
            (TypeError, "into a list", {"rows": (A, A, 1), **as_facts}),
        ]
        for error, message, arguments in cases:
            usual: dict[str, Any] = {"rows": [{"s": A, "p": 1.5}], "subject": "s", "predicates": "urn:"}
            for replace in (False, True):
                with self.subTest(message), self.assertRaisesRegex(error, message):
                    db.insert(**{**usual, **arguments}, replace=replace)
        self.assertEqual(proxy.seen, [])


class RoundTrips(Case):
    def setUp(self) -> None:
        super().setUp()
        self.source = new_database()
        self.source.load(data=SHOP)
        self.facts = stored(self.source)
        self.result = self.source.query(ALL_COLUMNS)

    def test_through_pandas(self) -> None:
        frame = self.result.to_pandas()
        merged = pandas.DataFrame({"count": [3, 2, 1]}).merge(frame)
        self.assertEqual(merged.attrs, {})
        halves = frame[["s", "count"]].merge(frame.drop(columns="count"), on="s", how="outer")
        for rows in (frame, frame[frame["count"] > 0].sort_values("count", ascending=False)):
            self.check(self.facts, rows, "s", "urn:")
        for rows in (merged, halves):
            self.check(self.facts, rows, "s", "urn:", datatypes={"day": XSD + "date"})

    def test_through_arrow(self) -> None:
        table = self.result.to_arrow()
        self.check(self.facts, table.sort_by("count").filter([True] * 3), "s", "urn:")

    def test_decimals_as_floats(self) -> None:
        self.check(self.facts, self.result.to_pandas(decimals="float"), "s", "urn:")
        self.check(self.facts, self.result.to_arrow(decimals="float"), "s", "urn:")

    def test_columns_that_have_become_plain_text(self) -> None:
        frame = self.result.to_pandas()[["s", "owner", "label", "year"]].astype("string")
        expected = {fact for fact in self.facts if fact[1] in ("urn:owner", "urn:label", "urn:year")}
        self.check(expected, frame, "s", "urn:")
        table = pyarrow.Table.from_pandas(frame)
        # Older releases of pyarrow drop `attrs`.
        if "attributes" in table.schema.pandas_metadata:
            self.check(expected, table, "s", "urn:")

    def test_a_graph(self) -> None:
        graph = self.source.query("CONSTRUCT WHERE { ?s ?p ?o }")
        self.check(self.facts, graph)
        self.check(self.facts, graph.to_arrow())

    def test_a_result_keeps_its_spellings(self) -> None:
        result = self.source.query(f"SELECT * {{ VALUES (?s ?n) {{ (<urn:a> 01) (<urn:a> '1'^^<{XSD}int>) }} }}")
        self.check(facts(":a :n 01, '1'^^xsd:int ."), result, "s", "urn:")

    def test_declarations_apply_to_the_strings_of_a_result(self) -> None:
        result = self.source.query("SELECT * { VALUES (?s ?n ?m) { (1 'chat' '01') (2 'cat'@en 2.0) } }")
        options: dict[str, Any] = {
            "iris": {"s": "urn:s"},
            "languages": {"n": "fr"},
            "datatypes": {"m": XSD + "integer"},
        }
        self.check(facts(":s1 :n 'chat'@fr ; :m 01 . :s2 :n 'cat'@en ; :m 2.0 ."), result, "s", "urn:", **options)


class Replacing(Case):
    OLD = ":a a :Old ; :n 1, 2 ; :m 1 ; :other 1 . _:b :n 1 ; :m 1 . :c :n 1 . :d :n 1"

    def test_only_these_subjects_and_predicates_of_this_graph(self) -> None:
        rows = [
            {"s": A, "n": 2, "m": None},
            {"s": A, "n": 3},
            {"s": BlankNode("_:b"), "n": 4},
            {"s": IRI("urn:d"), "n": 5},
        ]
        new = ":a a :Old, :New ; :n 2, 3 ; :other 1 . _:b a :New ; :n 4 ; :m 1 . :c :n 1 . :d a :New ; :n 5"
        for graph, expected in ((None, f"{new} . :g {{ {self.OLD} }}"), ("urn:g", f"{self.OLD} . :g {{ {new} }}")):
            db = new_database()
            db.insert(list(facts(f"{self.OLD} . :g {{ {self.OLD} }}")))
            options: dict[str, Any] = {"graph": graph, "rdf_type": "urn:New", "replace": True}
            with db.transaction() as transaction, mock.patch("beam_rdf._replacement._BINDINGS_MAX", 2):
                transaction.insert(rows, "s", "urn:", **options)
                self.assertEqual(stored(transaction), facts(expected))
                transaction.rollback()
            db.insert(rows, "s", "urn:", **options)
            self.assertEqual(stored(db), facts(expected))

    def test_under_the_union_no_old_value_stays(self) -> None:
        db = new_database()
        beam("config", "set", "union-default-graph", "true", "--database", db.database)
        db.insert([(A, B, 1)], graph="urn:g")
        with self.assertRaisesRegex(beam_rdf.BeamError, "<urn:g>"):
            db.insert([(A, B, 2)], replace=True)
        db.insert([(A, B, 3)], graph="urn:g", replace=True)
        db.insert([(A, B, 4)], graph="urn:x-arq:DefaultGraph", replace=True)
        self.assertEqual(sorted(row.o for row in db.query("SELECT ?o { ?s ?p ?o }")), [3, 4])

    def test_a_transaction_takes_what_is_too_much_for_one_call(self) -> None:
        db = new_database()
        blank = [(BlankNode(f"_:b{number}"), A, 1) for number in range(1500)]
        long = [(IRI(f"urn:s{number}"), A, "x" * (1 << 20)) for number in range(18)]
        for rows in (blank, long):
            self.assertRaisesRegex(beam_rdf.LimitError, "in a transaction", db.insert, rows, replace=True)
        db.insert([(subject, A, 0) for subject, _, _ in blank])
        db.transact(lambda transaction: transaction.insert(blank, replace=True))
        self.assertEqual(list(db.query("SELECT ?o (COUNT(*) AS ?n) { ?s ?p ?o } GROUP BY ?o")), [(1, 1500)])


class Failures(Case):
    def test_rows_are_applied_once(self) -> None:
        for replace in (False, True):
            db = new_database(Proxy(self, answer_lost).url)
            first = db.insert(iter([(A, B, 1)]), replace=replace, key="once")
            self.assertEqual(len(stored(db)), 1)
            db.update("CLEAR ALL")
            self.assertEqual(db.insert([(A, B, 1)], replace=replace, key="once"), first)
            self.assertEqual(stored(db), set())
            self.assertRaises(beam_rdf.RequestError, db.insert, [(A, B, 2)], replace=replace, key="once")

    def test_wrong_rows_roll_a_transaction_back(self) -> None:
        db = new_database()
        with self.assertRaises(beam_rdf.TransactionClosedError), db.transaction() as transaction:
            transaction.insert([(A, B, 1)])
            self.assertRaises(ValueError, transaction.insert, [(None, B, 1)])
        self.assertEqual(stored(db), set())
