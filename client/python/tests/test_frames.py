"""Data frames: their types, and their values compared with those of rows."""

import math
import os
import pickle
import random
import unittest
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

import pandas  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]
from beam_rdf import (
    IRI,
    XSD,
    BlankNode,
    Literal,
    Result,
    _arrow,
    _columns,
    _terms,
    _vectorized,
)
from beam_rdf._values import to_value
from harness import database


def column(terms: str) -> Result:
    return database().query(f"PREFIX : <{XSD}> SELECT ?x {{ VALUES ?x {{ {terms} }} }}")


def utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


class Types(unittest.TestCase):
    def test_columns_have_the_types_of_their_values(self) -> None:
        cases: list[tuple[str, str, str, list[Any]]] = [
            ("1 -02 '3'^^:int", "int64", "int64", [1, -2, 3]),
            ("9007199254740993 UNDEF", "int64", "Int64", [2**53 + 1, None]),
            (f"{2**63} 1", "decimal128(38, 0)", "object", [2**63, 1]),
            (f"{10**70}", "decimal256(76, 0)", "object", [10**70]),
            ("0.1 5 '2'^^:decimal UNDEF", "decimal128(38, 1)", "object", [Decimal("0.1"), 5, 2, None]),
            ("1e3 '-INF'^^:double '0.5'^^:float", "double", "float64", [1000, -math.inf, 0.5]),
            ("1 2.5e0 UNDEF", "double", "Float64", [1, 2.5, None]),
            ("true '0'^^:boolean", "bool", "bool", [True, False]),
            ("true UNDEF", "bool", "boolean", [True, None]),
            (
                "'2020-01-02T03:00:00+02:00'^^:dateTime",
                "timestamp[us, tz=UTC]",
                "datetime64[us, UTC]",
                [utc("2020-01-02T01:00")],
            ),
            (
                "'0001-01-01T24:00:00'^^:dateTime",
                "timestamp[us]",
                "datetime64[us]",
                [datetime.fromisoformat("0001-01-02")],
            ),
            (
                "'2020-01-01T00:00:00.000000001Z'^^:dateTime",
                "timestamp[ns, tz=UTC]",
                "datetime64[ns, UTC]",
                [pandas.Timestamp("2020-01-01T00:00:00.000000001Z")],
            ),
            (r"""'a\t"b"\\n\n' '' 'NA' UNDEF""", "string", "", ['a\t"b"\\n\n', "", "NA", None]),
            ("<urn:a> <urn:é>", "string", "object", ["urn:a", "urn:é"]),
            ("UNDEF", "null", "object", [None]),
        ]
        for terms, arrow_type, pandas_type, values in cases:
            with self.subTest(terms):
                result = column(terms)
                array = result.to_arrow()["x"]
                series = result.to_pandas()["x"]
                self.assertEqual((str(array.type), array.to_pylist()), (arrow_type, values))
                self.assertEqual([None if pandas.isna(value) else value for value in series], values)
                self.assertEqual(str(series.dtype), pandas_type or str(pandas.Series(["text"]).dtype))

        days = column("'1500-02-03'^^:date UNDEF")
        self.assertEqual(days.to_arrow()["x"].to_pylist(), [date(1500, 2, 3), None])
        self.assertEqual(days.to_pandas()["x"].dt.year[0], 1500)

    def test_decimals_can_be_floats(self) -> None:
        cases: list[tuple[str, str, list[Any]]] = [
            ("0.1 5 -2.50", "float64", [0.1, 5, -2.5]),
            ("0.1 UNDEF", "Float64", [0.1, None]),
            ("'2'^^:decimal", "float64", [2]),
            (f"0.{'3' * 90} 1e0 {2**53 + 1}", "float64", [1 / 3, 1, 2**53]),
            ("1 2", "int64", [1, 2]),
        ]
        for terms, pandas_type, values in cases:
            with self.subTest(terms):
                series = column(terms).to_pandas(decimals="float")["x"]
                self.assertEqual(str(series.dtype), pandas_type)
                self.assertEqual([None if pandas.isna(value) else value for value in series], values)
                self.assertEqual(column(terms).to_arrow(decimals="float")["x"].to_pylist(), values)
        self.assertEqual(list(column("0.1 'a'").to_pandas(decimals="float")["x"]), [0.1, "a"])
        self.assertRaisesRegex(ValueError, "'float'", column("1").to_pandas, decimals=True)

    def test_an_integer_that_no_double_holds_is_not_rounded(self) -> None:
        self.assertEqual(list(column(f"{2**53 + 1} 1e0").to_pandas()["x"]), [2**53 + 1, 1.0])

    def test_cells_are_bound_as_the_terms_that_they_were(self) -> None:
        for terms in ("<urn:a> <urn:b>", "'chat'@fr 'x'@fr", "'2020'^^:gYear", "1.5 2.125", "'urn:a'"):
            with self.subTest(terms):
                result = column(terms)
                frame = pickle.loads(pickle.dumps(result.to_pandas().copy()))
                bound = database().query("SELECT (?x AS ?y) {}", {"x": frame.x[0]})
                self.assertEqual(repr(next(bound.terms())), repr(next(result.terms())))
        self.assertIs(type(database().query("SELECT (BNODE() AS ?x) {}").to_pandas().x[0]), BlankNode)
        self.assertEqual(list(column("<urn:a> UNDEF").to_pandas().x.str.upper().dropna()), ["URN:A"])

    def test_nan_is_not_unbound(self) -> None:
        result = column("'NaN'^^:double UNDEF")
        self.assertEqual(repr(result.to_arrow()["x"].to_pylist()), "[nan, None]")
        series = result.to_pandas()["x"]
        self.assertTrue(math.isnan(series[0]))
        self.assertIs(series[1], pandas.NA)

    def test_other_columns_lose_nothing(self) -> None:
        labels = column("'chat'@fr 'chien'@fr")
        self.assertEqual(labels.to_arrow().schema.field("x").metadata, {b"language": b"fr"})
        self.assertEqual(
            (list(labels.to_pandas()["x"]), labels.to_pandas().attrs), (["chat", "chien"], {"x": {"language": "fr"}})
        )

        mixed = column("1 'one'^^:integer '1' <urn:1> 'urn:1' 'un'@fr UNDEF")
        terms = [f'"1"^^<{XSD}integer>', f'"one"^^<{XSD}integer>', '"1"', "<urn:1>", '"urn:1"', '"un"@fr', None]
        values = [1, Literal("one", XSD + "integer"), "1", IRI("urn:1"), "urn:1", Literal("un", language="fr"), None]
        self.assertEqual(mixed.to_arrow()["x"].to_pylist(), terms)
        self.assertEqual(repr(list(mixed.to_pandas()["x"])), repr(values))
        self.assertEqual(column(f"{10**100}").to_pandas()["x"][0], 10**100)


def generators(chance: random.Random, oddness: float) -> list[Callable[[], str]]:
    """Each function makes cells of one kind. With the probability `oddness`, a part is unusual or invalid."""

    def usually(usual: str, *unusual: str) -> str:
        return chance.choice(unusual) if chance.random() < oddness else usual

    def digits(most: int) -> str:
        count = int(usually(str(chance.randint(1, most)), "18", "19", "20", "21", "39", "77"))
        return "".join(chance.choices("0123456789", k=count))

    def integer() -> str:
        return usually(chance.choice(["", "-"]) + digits(9), "+5", "-0", str(2**63), str(-(2**63)), str(2**31))

    def decimal() -> str:
        return usually(f"{integer()}.{digits(6)}", ".5", "-.50", "-0.0", integer())

    def double() -> str:
        return usually(f"{decimal()}e{chance.randint(-99, 99)}", "1E400", "1e-400", "4.9e-324", "-0e0")

    def day() -> str:
        year = usually(f"{chance.randint(1, 9999):04}", "0000", "0001", "9999", "-0044", "12345", "2020")
        return f"{year}-" + usually(
            f"{chance.randint(1, 12):02}-{chance.randint(1, 28):02}", "02-29", "02-30", "13-01", "12-31"
        )

    def clock() -> str:
        whole = usually(f"{chance.randint(0, 23):02}:{chance.randint(0, 59):02}:07", "24:00:00", "23:59:60", "10:00")
        return whole + usually(chance.choice(["", ".5", ".123456"]), ".1234567", ".123456000", ".1234567891", ".")

    def zone() -> str:
        return usually(chance.choice(["Z", "+05:30", "-11:00"]), "", "+14:00", "-14:01", "+0530", "z")

    def text() -> str:
        pieces = ["a", " ", "é", "😀", "\\\\", '\\"', "\\t", "\\n", "n", "\u2028", "\x00", "@en", "^^<urn:t>", ">", "1"]
        return "".join(chance.choices(pieces, k=chance.randint(0, 5)))

    def typed(make: Callable[[], str], datatype: str) -> Callable[[], str]:
        return lambda: (
            f'"{usually(make(), "", " 1", "1 ", "1_0", "0x1F", "inf", "nan", "TRUE", "١", text())}"^^<{XSD}{datatype}>'
        )

    def either(*makers: Callable[[], str]) -> Callable[[], str]:
        return lambda: chance.choice(makers)()

    def special() -> str:
        return usually(chance.choice(["NaN", "INF", "-INF"]), "+INF", "-NaN", "Infinity")

    return [
        either(integer, typed(integer, "integer")),
        *(typed(integer, name) for name in ("long", "int", "byte", "nonNegativeInteger")),
        either(decimal, integer, typed(decimal, "decimal")),
        either(double, typed(either(double, decimal, special), "double")),
        typed(either(double, special), "float"),
        either(lambda: chance.choice(["true", "false"]), typed(lambda: chance.choice(["0", "1", "true"]), "boolean")),
        typed(lambda: day() + usually("", "Z"), "date"),
        typed(lambda: f"{day()}T{clock()}", "dateTime"),
        typed(lambda: f"{day()}T{clock()}{zone()}", "dateTime"),
        typed(lambda: clock() + usually("", "Z"), "time"),
        typed(lambda: f"P{digits(4)}DT{digits(2)}.5S", "dayTimeDuration"),
        typed(text, "gYear"),
        lambda: f'"{text()}"',
        lambda: f'"{text()}"@{usually("en", "fr", "en--ltr")}',
        lambda: usually(f"<urn:é{digits(3)}>", "_:b1", f'<<( _:b <urn:p> "{text()}" )>>'),
    ]


def is_same(found: Any, value: Any) -> bool:
    if isinstance(value, float) and math.isnan(value):
        return isinstance(found, float) and math.isnan(found)
    return bool(found == value)


def generated(count: int) -> Iterator[Result]:
    """Short columns, so that a single odd cell often decides the type. BEAM_COLUMNS sets their number, for a longer run."""
    for seed in range(int(os.environ.get("BEAM_COLUMNS", count))):
        chance = random.Random(seed)
        kinds = chance.sample(generators(chance, chance.choice([0, 0.1, 0.3])), chance.choice([1, 1, 1, 1, 2]))
        cells = [chance.choice(kinds)() if chance.random() < 0.9 else "" for _ in range(chance.choice([1, 1, 2, 5]))]
        yield Result(["x"], "".join(f"{cell}\n" for cell in cells).encode(), None)


class Generated(unittest.TestCase):
    def test_the_fast_path_agrees_with_the_plain_one(self) -> None:
        types = set()
        for result in generated(2000):
            (cells,) = _arrow.split(result._lines, 1)
            for floats in (False, True):
                fast = _vectorized.convert(cells, floats)
                if fast is not None:
                    plain = _columns.from_values(_columns.decode(cells), floats)
                    self.assertEqual(described(fast), described(plain), cells)
                    types.add(str(fast.array.type).split("(")[0])

        times = {"date32[day]", "timestamp[us]", "timestamp[us, tz=UTC]"}
        self.assertEqual(types, {"int64", "decimal128", "double", "bool", "large_string", *times})

    def test_frames_have_the_values_of_rows(self) -> None:
        for result in generated(250):
            with self.subTest(result._lines):
                self.compare(result)

    def compare(self, result: Result) -> None:
        table = result.to_arrow()
        frame = result.to_pandas()
        metadata = {key.decode(): value.decode() for key, value in (table.schema.field("x").metadata or {}).items()}
        for cell, row, exact, in_frame in zip(table["x"], result, result.terms(), frame["x"]):
            if row.x is None:
                self.assertTrue(not cell.is_valid and pandas.isna(in_frame))
            elif metadata.get("rdf") == "term":
                self.assertEqual(_terms.parse(cell.as_py()), exact.x)
                self.assertEqual(repr(in_frame), repr(to_value(exact.x)))
            elif "language" in metadata or "datatype" in metadata:
                self.assertEqual((Literal(cell.as_py(), **metadata), in_frame), (row.x, row.x.text))
            elif pyarrow.types.is_timestamp(cell.type):
                self.assertEqual(in_frame, pandas.Timestamp(exact.x.text if isinstance(row.x, Literal) else row.x))
            else:
                self.assertTrue(is_same(cell.as_py(), row.x))
                self.assertTrue(is_same(in_frame.date() if type(row.x) is date else in_frame, row.x))


def described(converted: _columns.Column | None) -> str | None:
    """As text, NaN equals NaN, and 0.0 differs from -0.0."""
    if converted is None:
        return None
    return repr((converted.array.type, converted.metadata, converted.array.cast("string").to_pylist()))
