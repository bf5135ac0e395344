"""Gives a column of a result the Arrow type that holds all of its values, by decoding each distinct cell in Python.

This defines the types. `_vectorized` gives the same result for the usual columns, much faster.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

import pyarrow as pa  # type: ignore[import-not-found, import-untyped, unused-ignore]

from . import _terms
from ._terms import IRI, XSD, BlankNode, Literal
from ._values import to_value

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)
_NANOSECONDS = re.compile(r"(.*\.[0-9]{6})([0-9]{1,3})0*([-+Z].*)?")
_INT64 = range(-(2**63), 2**63)
_EXACT_IN_DOUBLE = 2**53

_SIMPLE_TYPES = {
    bool: pa.bool_(),
    float: pa.float64(),
    date: pa.date32(),
    bytes: pa.binary(),
    str: pa.large_string(),
}


@dataclass(frozen=True)
class Column:
    """An Arrow array, and what its strings stand for."""

    array: Any
    metadata: dict[str, str] = field(default_factory=dict)


RESOURCES = {"rdf": "resource"}
# Floats that were decimals, and that are inserted as decimals again.
DECIMALS = {"rdf": "decimal"}


def literal_metadata(literal: Literal) -> dict[str, str]:
    """What all the texts of a column have in common with this literal."""
    if literal.language is not None:
        return {"language": literal.language}
    return {} if literal.datatype == XSD + "string" else {"datatype": literal.datatype}


def decode(cells: Any) -> list[Any]:
    """Returns the values that rows have for these cells."""
    texts = cells.to_pylist()
    values = {text: to_value(_terms.parse(text)) for text in set(texts) if text is not None}
    return [values.get(text) for text in texts]


def from_values(values: Sequence[Any], floats: bool = False) -> Column | None:
    """Returns None if no single type holds all values. With `floats`, decimals are rounded to floats."""
    present = [value for value in values if value is not None]
    types = set(map(type, present))
    if not types:
        return Column(pa.nulls(len(values)))
    if types <= {IRI, BlankNode}:
        return Column(pa.array(values, pa.large_string()), RESOURCES)
    if floats and types & {float, Decimal} and types <= {int, float, Decimal}:
        return Column(_doubles(values), {} if float in types else DECIMALS)
    if types == {int, float} and all(abs(value) <= _EXACT_IN_DOUBLE for value in present if type(value) is int):
        return Column(_doubles(values))
    if types <= {int, Decimal}:
        return _exact_numbers(values, present, types)
    if types <= {datetime, Literal} and (timestamps := _timestamps(values)) is not None:
        return timestamps
    if len(types) > 1:
        return None

    (only,) = types
    if only in _SIMPLE_TYPES:
        return Column(pa.array(values, _SIMPLE_TYPES[only]))
    if only is time and all(value.tzinfo is None for value in present):
        return Column(pa.array(values, pa.time64("us")))
    if only is timedelta:
        return _counts([None if value is None else value // _MICROSECOND for value in values], pa.duration("us"))
    if only is Literal and len({(value.datatype, value.language) for value in present}) == 1:
        texts = [None if value is None else value.text for value in values]
        return Column(pa.array(texts, pa.large_string()), literal_metadata(present[0]))
    return None


def _doubles(numbers: Sequence[Any]) -> Any:
    # `float` refuses a huge integer, and turns a huge decimal into infinity.
    return pa.array([None if number is None else float(Decimal(number)) for number in numbers], pa.float64())


def _exact_numbers(values: Sequence[Any], present: list[Any], types: set[type]) -> Column | None:
    if types == {int} and all(value in _INT64 for value in present):
        return Column(pa.array(values, pa.int64()))

    decimals = [None if value is None else Decimal(value) for value in values]
    shapes = [value.as_tuple() for value in decimals if value is not None]
    scale = max(-int(shape.exponent) for shape in shapes)
    whole_digits = max(0, *(len(shape.digits) + int(shape.exponent) for shape in shapes))
    for precision, decimal_type in ((38, pa.decimal128), (76, pa.decimal256)):
        if whole_digits + scale <= precision:
            return Column(pa.array(decimals, decimal_type(precision, scale)))
    return None


def _timestamps(values: Sequence[Any]) -> Column | None:
    instants = [None if value is None else _instant(value) for value in values]
    if any(instant is None and value is not None for instant, value in zip(instants, values)):
        return None
    zones = {instant[1] for instant in instants if instant is not None}
    if len(zones) > 1:
        return None

    (zone,) = zones
    nanoseconds = [None if instant is None else instant[0] for instant in instants]
    if any(count is not None and count % 1000 for count in nanoseconds):
        return _counts(nanoseconds, pa.timestamp("ns", zone))
    return _counts([None if count is None else count // 1000 for count in nanoseconds], pa.timestamp("us", zone))


def _instant(value: Any) -> tuple[int, str | None] | None:
    """Nanoseconds since 1970 and Arrow's zone, for a datetime or for a literal that is too precise to be one."""
    nanoseconds = 0
    if isinstance(value, Literal) and (parts := _NANOSECONDS.fullmatch(value.text)):
        nanoseconds = int(parts[2].ljust(3, "0"))
        value = to_value(Literal(parts[1] + (parts[3] or ""), value.datatype)) if value.language is None else value
    if not isinstance(value, datetime):
        return None
    since_epoch = value.replace(tzinfo=value.tzinfo or UTC) - _EPOCH
    return since_epoch // _MICROSECOND * 1000 + nanoseconds, "UTC" if value.tzinfo else None


def _counts(counts: list[int | None], arrow_type: Any) -> Column | None:
    # pandas takes the least integer for a missing time.
    fits = all(count is None or abs(count) in _INT64 for count in counts)
    return Column(pa.array(counts, arrow_type)) if fits else None
