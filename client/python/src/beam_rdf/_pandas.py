"""Results as data frames of pandas."""

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import Any

import pandas as pd  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow as pa  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow.compute as pc  # type: ignore[import-not-found, import-untyped, unused-ignore]

from . import _arrow, _columns, _vectorized
from ._columns import Column
from ._terms import IRI, XSD, BlankNode, Text


def frame(variables: Sequence[str], lines: bytes, floats: bool) -> Any:
    """Converts lines of TSV. A column that no single type can hold has the objects that rows have."""
    series = {}
    metadata = {}
    for name, cells in zip(variables, _arrow.split(lines, len(variables)) if variables else []):
        column = _vectorized.convert(cells, floats)
        if column is None:
            values = _columns.decode(cells)
            column = _columns.from_values(values, floats)
            # Integers beyond 64 bits stay integers.
            if column is None or (pa.types.is_decimal(column.array.type) and _are_integers(values)):
                series[name] = pd.Series(_rounded(values) if floats else values, dtype=object)
                continue
        objects = _objects(column, cells)
        series[name] = _series(column.array) if objects is None else pd.Series(objects, dtype=object)
        if column.metadata:
            metadata[name] = dict(column.metadata)
        elif pa.types.is_date(column.array.type):
            # pandas has no type for dates.
            metadata[name] = {"rdf": "date"}

    result = pd.DataFrame(series, index=pd.RangeIndex(lines.count(b"\n")))
    result.attrs.update(metadata)
    return result


def _rounded(values: list[Any]) -> list[Any]:
    return [float(value) if isinstance(value, Decimal) else value for value in values]


def _objects(column: Column, cells: Any) -> list[Any] | None:
    """Returns values that know which terms they are, because `merge` and `concat` drop the `attrs` of a frame."""
    convert: Callable[[str], object]
    texts = column.array
    if pa.types.is_decimal(column.array.type):
        # Arrow has padded the decimals to one scale, which would make them other terms.
        texts = pc.replace_substring_regex(cells, '^"|".*', "")
        convert = Decimal
    elif column.metadata == _columns.RESOURCES:
        convert = _resource
    elif "language" in column.metadata or "datatype" in column.metadata:
        datatype = column.metadata.get("datatype", XSD + "string")
        convert = partial(Text, datatype=datatype, language=column.metadata.get("language"))
    else:
        return None
    return [None if text is None else convert(text) for text in texts.to_pylist()]


def _resource(text: str) -> IRI | BlankNode:
    return BlankNode(text) if text.startswith("_:") else IRI(text)


def _are_integers(values: list[Any]) -> bool:
    return all(value is None or isinstance(value, int) for value in values)


def _series(array: Any) -> Any:
    """With NumPy's types, a missing value would turn integers into floats, and could not be told from NaN."""
    if array.null_count and pa.types.is_floating(array.type):
        numbers = array.fill_null(0.0).to_numpy(zero_copy_only=False, writable=True)
        return pd.Series(pd.arrays.FloatingArray(numbers, array.is_null().to_numpy(zero_copy_only=False)))
    if array.null_count and (pa.types.is_integer(array.type) or pa.types.is_boolean(array.type)):
        return array.to_pandas(types_mapper={pa.int64(): pd.Int64Dtype(), pa.bool_(): pd.BooleanDtype()}.get)
    return array.to_pandas(date_as_object=False)
