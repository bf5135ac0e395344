"""Results as tables of Arrow."""

from collections.abc import Sequence
from typing import Any

import pyarrow as pa  # type: ignore[import-not-found, import-untyped, unused-ignore]
import pyarrow.compute as pc  # type: ignore[import-not-found, import-untyped, unused-ignore]

from . import _columns, _terms, _vectorized
from ._columns import Column
from ._errors import ProtocolError

# Arrow's plain strings have offsets of 32 bits.
_STRING_BYTES_MAX = 2**31 - 1


def table(variables: Sequence[str], lines: bytes, floats: bool) -> Any:
    """Converts lines of TSV. A column that no single type can hold has its terms in the syntax of N-Triples."""
    if not variables:
        return pa.table({"row": pa.nulls(lines.count(b"\n"))}).select([])

    fields = []
    arrays = []
    for name, cells in zip(variables, split(lines, len(variables))):
        column = _vectorized.convert(cells, floats) or _columns.from_values(_columns.decode(cells), floats)
        column = column or _as_terms(cells)
        array = column.array
        if pa.types.is_large_string(array.type) and array.nbytes <= _STRING_BYTES_MAX:
            array = array.cast(pa.string())
        fields.append(pa.field(name, array.type, metadata=column.metadata or None))
        arrays.append(array)
    return pa.Table.from_arrays(arrays, schema=pa.schema(fields))


def split(lines: bytes, width: int) -> list[Any]:
    """Returns the cells of each column, with null for those that are empty.

    Arrow's reader of CSV is not used, because it fails on a row that is longer than its blocks.
    """
    if not lines:
        return [pa.array([], pa.large_string())] * width
    offsets = pa.array([0, len(lines) - 1], pa.int64()).buffers()[1]
    text = pa.Array.from_buffers(pa.large_string(), 1, [None, offsets, pa.py_buffer(lines)])
    rows = pc.split_pattern(pc.split_pattern(text, "\n").flatten(), "\t")
    if pc.list_value_length(rows).unique().to_pylist() != [width]:
        raise ProtocolError(f"a row of the result does not have {width} columns")

    columns = (pc.list_element(rows, position) for position in range(width))
    return [pc.if_else(pc.equal(cells, ""), pa.scalar(None, cells.type), cells) for cells in columns]


def _as_terms(cells: Any) -> Column:
    terms = [None if cell is None else _terms.write(_terms.parse(cell)) for cell in cells.to_pylist()]
    return Column(pa.array(terms, pa.large_string()), {"rdf": "term"})
