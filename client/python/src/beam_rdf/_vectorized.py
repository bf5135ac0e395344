"""Converts the usual columns of a result with Arrow's kernels, without a Python object for each cell.

A column is converted here only if every cell has a form that Arrow reads exactly as `_columns` does. Any other is left to that module.
"""

from dataclasses import dataclass
from typing import Any

import pyarrow as pa  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow.compute as pc  # type: ignore[import-not-found, import-untyped, unused-ignore]

from . import _terms
from ._columns import DECIMALS, RESOURCES, Column, literal_metadata
from ._terms import XSD, Literal
from ._values import has_values


@dataclass(frozen=True)
class _Cast:
    """A datatype whose literals Arrow can parse."""

    datatype: str
    safe: str
    """The lexical forms that Arrow is trusted with."""
    arrow_type: Any
    """None for decimals, whose scale depends on the values."""
    bare: str | None = None
    """The cells without quotes that have this datatype, or that a column of it can hold."""


_DAY = r"(000[1-9]|00[1-9]\d|0[1-9]\d\d|[1-9]\d\d\d)-\d\d-\d\d"
_DAY_AND_TIME = _DAY + r"T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,6})?"
_ZONE = r"(Z|[-+](0\d|1[0-3]):[0-5]\d)"
_FLOAT = r"-?\d{1,30}(\.\d{1,30})?([eE][-+]?\d\d?)?|-?INF|NaN"

_CASTS = [
    _Cast("integer", r"-?\d{1,18}", pa.int64(), bare=r"-?\d+"),
    _Cast("long", r"-?\d{1,18}", pa.int64()),
    _Cast("int", r"-?\d{1,9}", pa.int64()),
    _Cast("nonNegativeInteger", r"\d{1,18}", pa.int64()),
    _Cast("decimal", r"-?\d{1,18}(\.\d{1,20})?", None, bare=r"[-.\d]+"),
    _Cast("double", _FLOAT, pa.float64(), bare=r"[-.\d]+[eE].*"),
    _Cast("float", _FLOAT, pa.float64()),
    _Cast("boolean", "true|false|1|0", pa.bool_(), bare="true|false"),
    _Cast("date", _DAY, pa.date32()),
    _Cast("dateTime", _DAY_AND_TIME + _ZONE, pa.timestamp("us", "UTC")),
    _Cast("dateTime", _DAY_AND_TIME, pa.timestamp("us")),
]


def convert(cells: Any, floats: bool = False) -> Column | None:
    """Converts an array of cells, in which unbound ones are null. Returns None if the column is not one of the usual ones."""
    first_index = pc.index(cells.is_valid(), True).as_py()
    if first_index < 0:
        return None
    first_cell = cells.slice(first_index, 1)
    first = _terms.parse(first_cell[0].as_py())

    if not isinstance(first, Literal):
        return _resources(cells)
    if not has_values(first.datatype):
        return _texts(cells, first)
    for cast in _CASTS:
        if _lexical_forms(first_cell, cast) is not None and (forms := _lexical_forms(cells, cast)) is not None:
            return _as_floats(forms) if floats and cast.datatype == "decimal" else _parse(forms, cast)
    return None


def _resources(cells: Any) -> Column | None:
    is_iri = pc.and_not(pc.starts_with(cells, "<"), pc.starts_with(cells, "<<"))
    if not _all(pc.or_(is_iri, pc.starts_with(cells, "_:"))):
        return None
    return Column(_unescape(pc.if_else(is_iri, _inner(cells, ">"), cells)), RESOURCES)


def _texts(cells: Any, first: Literal) -> Column | None:
    first_cell = _terms.write(first)
    ending = first_cell[first_cell.rindex('"') :]
    if not _all(pc.ends_with(cells, ending)):
        return None
    return Column(_unescape(_inner(cells, ending)), literal_metadata(first))


def _lexical_forms(cells: Any, cast: _Cast) -> Any:
    """The texts of the literals, or None unless all of them are safe for the cast."""
    ending = f'"^^<{XSD}{cast.datatype}>'
    is_quoted = pc.ends_with(cells, ending)
    has_datatype = is_quoted if cast.bare is None else pc.or_(is_quoted, _matches(cells, cast.bare))
    if not _all(has_datatype):
        return None
    forms = pc.if_else(is_quoted, _inner(cells, ending), cells)
    return forms if _all(_matches(forms, cast.safe)) else None


def _as_floats(decimals: Any) -> Column | None:
    """Leaves a column without a point to `_columns`, because it may have only integers."""
    if not pc.any(pc.match_substring(decimals, ".")).as_py():
        return None
    return Column(decimals.cast(pa.float64()), DECIMALS)


def _parse(forms: Any, cast: _Cast) -> Column | None:
    try:
        return Column(forms.cast(cast.arrow_type or pa.decimal128(38, _scale(forms))))
    except pa.ArrowInvalid:
        # A day such as February 30 has a safe form, and is not valid.
        return None


def _scale(decimals: Any) -> int:
    point = pc.find_substring(decimals, ".")
    from_point = pc.subtract(pc.binary_length(decimals), point).filter(pc.greater_equal(point, 0))
    return int(pc.max(from_point).as_py() or 1) - 1


def _inner(cells: Any, ending: str) -> Any:
    """The cells without their first character and without this ending."""
    return pc.utf8_slice_codeunits(cells, 1, -len(ending))


def _unescape(texts: Any) -> Any:
    has_escape = pc.match_substring(texts, "\\").fill_null(False)
    unescaped = [_terms.unescape(text) for text in texts.filter(has_escape).to_pylist()]
    return pc.replace_with_mask(texts, has_escape, pa.array(unescaped, texts.type)) if unescaped else texts


def _matches(texts: Any, pattern: str) -> Any:
    return pc.match_substring_regex(texts, f"^(?:{pattern})$")


def _all(conditions: Any) -> bool:
    return bool(pc.all(conditions).as_py())
