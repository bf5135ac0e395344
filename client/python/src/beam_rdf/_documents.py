"""Facts as the body of a request: N-Quads or RDF Patch.

The whole body is written before it is sent. So a wrong cell sends nothing, and a repeated request has the same bytes.
"""

import contextlib
import tempfile
from collections.abc import Iterable, Iterator
from typing import IO

from . import _quads
from ._gateway import Body
from ._quads import Batch, Rows

PATCH = "application/rdf-patch"

# A longer body goes to a temporary file.
_MEMORY_BYTES = 32 << 20
_CHUNK_BYTES = 1 << 18


class Document:
    """The lines that have been written so far."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file

    def write(self, text: str) -> None:
        self._file.write(text.encode())

    def add(self, batches: Iterable[Batch], action: str = "") -> int:
        """Writes a line for each fact that has an object, and returns their number. `action` begins a row of a patch."""
        count = 0
        for batch in batches:
            lines = [f"{action}{s} {p} {o} {g} .\n" for s, p, o, g in batch.quads if o is not None]
            self.write("".join(lines))
            count += len(lines)
        return count

    def body(self, media_type: str = "application/n-quads") -> Body:
        return Body(media_type, self._file.tell(), self._chunks)

    def _chunks(self) -> Iterator[bytes]:
        self._file.seek(0)
        while chunk := self._file.read(_CHUNK_BYTES):
            yield chunk


@contextlib.contextmanager
def document() -> Iterator[Document]:
    """Yields an empty document, which lasts until the end of the block."""
    with tempfile.SpooledTemporaryFile(_MEMORY_BYTES) as file:
        yield Document(file)


@contextlib.contextmanager
def patch(deleted: Rows | None, inserted: Rows | None, graph: str | None) -> Iterator[Body]:
    """Yields a patch of one block."""
    with document() as rows:
        rows.write("TX .\n")
        rows.add(_quads.deleted_facts(deleted, graph), "D ")
        rows.add(_quads.facts(inserted, graph), "A ")
        rows.write("TC .\n")
        yield rows.body(PATCH)
