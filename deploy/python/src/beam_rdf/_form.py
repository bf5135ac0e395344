"""Several files as the body of one request."""

import os
import re
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from ._gateway import Body

_COMPRESSIONS = re.compile(r"\.(gz|zst|bz2|xz)$")
_EXTENSIONS = re.compile(r"\.(nts?|nqs?|ttls?|trigs?|n3|rdf|owl|xml|jsonld|zip)$")
_JSON_LD_KEYWORDS = re.compile(rb'"@(context|graph|id)"')
_HEAD_BYTES = 1 << 16


@dataclass(frozen=True)
class Part:
    """A file of a form."""

    name: str
    length: int
    chunks: Callable[[], Iterator[bytes]]


def body(parts: Sequence[Part]) -> Body:
    """Only in a form does the name of a file suggest its format, as it does for `beam load`."""
    boundary = uuid.uuid4().hex
    header = f'--{boundary}\r\nContent-Disposition: form-data; name="file"; filename="'
    openings = [f'{header}{quotable(part.name)}"\r\n\r\n'.encode() for part in parts]
    closing = f"--{boundary}--\r\n".encode()

    def chunks() -> Iterator[bytes]:
        for number, part in enumerate(parts):
            yield openings[number]
            yield from part.chunks()
            yield b"\r\n"
        yield closing

    length = sum(map(len, openings)) + sum(part.length + 2 for part in parts) + len(closing)
    return Body(f"multipart/form-data; boundary={boundary}", length, chunks)


def quotable(name: str) -> str:
    """The name under which a file is sent."""
    return re.sub(r'["\\\x00-\x1f\x7f]', "_", os.fsencode(name).decode(errors="replace"))


def files(paths: Sequence[str | os.PathLike[str]]) -> list[tuple[str, Path]]:
    """The files that some paths stand for, each with its name below their common directory."""
    given = [Path(os.path.abspath(path)) for path in paths]
    found = [file for path in given for file in (_rdf_files(path) if path.is_dir() else [path])]
    if not found:
        raise ValueError("there is no RDF file: names end in .nt, .nq, .ttl, .trig, .rdf, .jsonld, .n3 or .zip")
    root = os.path.commonpath([path if path.is_dir() else path.parent for path in given])
    return [(file.relative_to(root).as_posix(), file) for file in found]


def _rdf_files(directory: Path) -> Iterator[Path]:
    for path in sorted(directory.iterdir()):
        if path.name.startswith("."):
            continue
        if path.is_dir() and not path.is_symlink():
            yield from _rdf_files(path)
        elif path.is_file() and _is_rdf(path):
            yield path


def _is_rdf(path: Path) -> bool:
    name = path.name.lower()
    if not name.endswith(".json"):
        return bool(_EXTENSIONS.search(_COMPRESSIONS.sub("", name)))
    with path.open("rb") as file:
        return bool(_JSON_LD_KEYWORDS.search(file.read(_HEAD_BYTES)))
