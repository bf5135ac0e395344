"""Reads data frames, tables of Arrow, results and rows as columns of Python values.

A program that has a frame has imported its package, so this module finds pandas and NumPy in `sys.modules`.
"""

import json
import sys
from collections.abc import Callable, Hashable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ._result import Result, Row
from ._terms import XSD
from ._values import clock_text, is_missing


@dataclass(frozen=True)
class Column:
    """The values of one column."""

    name: Hashable
    length: int
    read: Callable[[slice], list[Any]]
    """Returns the values of some rows, with None for missing ones."""
    metadata: Mapping[str, str] = field(default_factory=dict)
    """What `to_pandas` or `to_arrow` has noted about the column."""
    datatype: str | None = None
    """If it is set, the values are lexical forms of this datatype. That saves an object for each time."""
    omitted: frozenset[int] = frozenset()
    """The rows that lack the column, as a dict may."""


Table = dict[Hashable, Column]


def has_columns(source: object) -> bool:
    """Whether something is a data frame, a table or a result."""
    if isinstance(source, Result) or _is(source, "pandas", "DataFrame"):
        return True
    # A single series may have Arrow's interface, too.
    is_table = any(hasattr(type(source), name) for name in ("columns", "schema"))
    return is_table and hasattr(source, "__arrow_c_stream__")


def table(source: Any) -> Table:
    """Returns the columns by their names. Those of plain tuples are called 0, 1 and so on."""
    if isinstance(source, Result):
        rows = list(source.terms())
        columns = [_listed(name, [row[name] for row in rows]) for name in source.variables]
    elif _is(source, "pandas", "DataFrame"):
        columns = _of_frame(source)
    elif has_columns(source):
        columns = _of_arrow(source)
    else:
        columns = _of_rows(source)

    by_name: Table = {}
    for each in columns:
        if by_name.setdefault(each.name, each) is not each:
            raise ValueError(f"there are several columns {each.name!r}: rename or drop all but one")
    return by_name


def column(name: str, values: Any) -> Column:
    """Reads a series, an array or any other collection."""
    if _is(values, "pandas", "Series"):
        return _of_series(name, values, values.attrs.get(values.name))
    if _is(values, "pandas", "Index"):
        return _of_series(name, values.to_series(), None)
    if _is(values, "pyarrow", "Array") or _is(values, "pyarrow", "ChunkedArray"):
        return _of_array(name, values, {})
    return _listed(name, values)


def _is(value: object, package: str, class_name: str) -> bool:
    return package in sys.modules and isinstance(value, getattr(sys.modules[package], class_name))


def _listed(name: Hashable, values: Iterable[Any], omitted: frozenset[int] = frozenset()) -> Column:
    cells = [None if is_missing(value) else value for value in values]
    return Column(name, len(cells), cells.__getitem__, omitted=omitted)


def _of_rows(source: object) -> list[Column]:
    if not isinstance(source, Iterable) or isinstance(source, (str, bytes, Mapping)):
        raise TypeError(f"rows are a data frame, a table, or a list of dicts or tuples, not a {type(source).__name__}")
    rows = [_by_name(number, row) for number, row in enumerate(source)]
    columns = []
    for name in dict.fromkeys(name for row in rows for name in row):
        omitted = frozenset(number for number, row in enumerate(rows) if name not in row)
        columns.append(_listed(name, [row.get(name) for row in rows], omitted))
    return columns


def _by_name(number: int, row: object) -> Mapping[Any, Any]:
    if isinstance(row, Mapping):
        return row
    if isinstance(row, Row):
        return Row.to_dict(row)
    if not isinstance(row, (tuple, list)):
        raise TypeError(f"row {number} is {row!r}, not a dict or a tuple: put a single row into a list")
    return dict(zip(getattr(row, "_fields", range(len(row))), row))


def _of_frame(frame: Any) -> list[Column]:
    """An index with a name counts as a column, because `groupby` and `set_index` move columns there."""
    levels = [name for name in frame.index.names if name is not None and name not in frame.columns]
    named = [*((name, frame.index.get_level_values(name).to_series()) for name in levels), *frame.items()]
    return [_of_series(name, series, frame.attrs.get(name)) for name, series in named]


def _of_series(name: Hashable, series: Any, noted: object) -> Column:
    numpy: Any = sys.modules["numpy"]
    is_naive = isinstance(series.dtype, numpy.dtype) and series.dtype.kind == "M"
    if is_naive or str(getattr(series.dtype, "tz", None)) == "UTC":
        times = series.to_numpy(f"datetime64[{series.dt.unit}]")
        return _of_datetime64(name, times, "" if is_naive else "Z", is_naive and _metadata(noted).get("rdf") == "date")

    def read(rows: slice) -> list[Any]:
        part = series.iloc[rows]
        values: list[Any] = part.tolist()
        if str(series.dtype).lower() == "float32":
            # As a double, 19.99 would be 19.989999771118164.
            values = part.to_numpy("float32", na_value=numpy.nan).astype(str).astype(float).tolist()
            values = [_of_single(value) for value in values]
        for position in numpy.flatnonzero(part.isna().to_numpy()).tolist():
            values[position] = None
        return values

    return Column(name, len(series), read, _metadata(noted))


class Rounded(float):
    """A float32 that is so large that its neighbours are more than one apart."""


def _of_single(value: float | None) -> float | None:
    return Rounded(value) if value is not None and abs(value) >= 2**24 else value


def _metadata(noted: object) -> Mapping[str, str]:
    """Programs keep notes of their own in `attrs`, too."""
    return noted if isinstance(noted, Mapping) else {}


def _of_datetime64(name: Hashable, times: Any, zone: str, are_dates: bool) -> Column:
    numpy: Any = sys.modules["numpy"]
    if are_dates and not numpy.array_equal(times, times.astype("datetime64[D]"), equal_nan=True):
        raise ValueError(f"the column {name!r} was read as dates, but has times of day: remove it from the `attrs` of the frame")

    def read(rows: slice) -> list[Any]:
        texts = numpy.datetime_as_string(times[rows], "D" if are_dates else None).tolist()
        return [None if text == "NaT" else _canonical(text) + zone for text in texts]

    return Column(name, len(times), read, datatype=XSD + ("date" if are_dates else "dateTime"))


def _canonical(time: str) -> str:
    """Does what `clock_text` does, faster."""
    if time[0] == "-":
        return clock_text(time)
    return time.rstrip("0").rstrip(".") if "." in time else time


def _of_arrow(source: Any) -> list[Column]:
    import pyarrow  # type: ignore[import-not-found, import-untyped, unused-ignore]

    arrow = source if isinstance(source, pyarrow.Table) else pyarrow.table(source)
    # A table that was made of a data frame has its `attrs`.
    of_pandas = json.loads((arrow.schema.metadata or {}).get(b"pandas", "{}"))
    columns = []
    for arrow_field, array in zip(arrow.schema, arrow.columns):
        pairs = (arrow_field.metadata or {}).items()
        own = {key.decode(errors="replace"): value.decode(errors="replace") for key, value in pairs}
        inherited = _metadata(of_pandas.get("attributes", {}).get(arrow_field.name))
        is_unnamed_index = arrow_field.name.startswith("__index_level_")
        if not is_unnamed_index:
            columns.append(_of_array(arrow_field.name, array, {**inherited, **own}))
    return columns


def _of_array(name: Hashable, array: Any, metadata: Mapping[str, str]) -> Column:
    pyarrow: Any = sys.modules["pyarrow"]
    if pyarrow.types.is_timestamp(array.type) and array.type.tz in (None, "UTC"):
        return _of_timestamps(name, array.cast(pyarrow.timestamp(array.type.unit)), "Z" if array.type.tz else "")
    if pyarrow.types.is_float32(array.type):
        doubles = array.cast("string").cast("float64")
        return Column(name, len(array), lambda rows: [_of_single(value) for value in doubles[rows].to_pylist()], metadata)
    if pyarrow.types.is_decimal(array.type):
        return _of_decimals(name, array)
    return Column(name, len(array), lambda rows: array[rows].to_pylist(), metadata)


def _of_timestamps(name: Hashable, times: Any, zone: str) -> Column:
    def read(rows: slice) -> list[Any]:
        texts = times[rows].cast("string").to_pylist()
        if any(text is not None and text[0] == "<" for text in texts):
            raise ValueError(f"the column {name!r} has a year that Arrow cannot write: check the unit of its times")
        return [None if text is None else _canonical(text.replace(" ", "T")) + zone for text in texts]

    return Column(name, len(times), read, datatype=XSD + "dateTime")


def _of_decimals(name: Hashable, decimals: Any) -> Column:
    """Arrow pads all decimals of a column to one scale, and has them for integers beyond 64 bits."""
    are_integers = decimals.type.scale <= 0

    def shortest(text: str) -> str:
        whole, _, fraction = text.partition(".")
        return whole if are_integers else f"{whole}.{fraction.rstrip('0') or '0'}"

    def read(rows: slice) -> list[Any]:
        return [None if value is None else shortest(format(value, "f")) for value in decimals[rows].to_pylist()]

    return Column(name, len(decimals), read, datatype=XSD + ("integer" if are_integers else "decimal"))
