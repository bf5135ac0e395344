"""Several files as the body of one request."""

import bz2
import codecs
import gzip
import lzma
import os
import re
import uuid
from collections.abc import Callable, Iterator, Sequence
from compression import zstd
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ._gateway import Body

_OPENERS: dict[str, Callable[..., Any]] = {".gz": gzip.open, ".zst": zstd.open, ".bz2": bz2.open, ".xz": lzma.open}
_EXTENSIONS = re.compile(r"\.(nts?|nqs?|ttls?|trigs?|n3|rdf|owl|xml|jsonld|zip|rj|trdf|trix|hdt|jelly|rpb|pbrdf|hext|yamlld|ndjsonld)$")
_NO_DATA = re.compile(r"\.(md|rst|html?|pdf|rq|ru|sparql|srx|shexc?|xslt?|svg)$|^beam-(skipped|repaired)\.txt$")
_OLD_COPY = re.compile(r"(~|\.bak|\.old|\.orig)$")
# The gateway decides on a file that begins like this.
_RDF = re.compile(
    rb"""(?x) (?:\xef\xbb\xbf)? (?:\s|\#[^\n]*+\n)*+ (?:
        <[^\s>]*:[^\s>]*>\s*[<{a] | <<|_: | (?i:@?prefix\s+\S*:\s*<|@?base\s*<) | BRDF | \$HDT
        | <(?s:.*?)(?::RDF\s|(?i:trix)[\s>])
        | [\[{](?s:.*?)"@(?:context|graph|id)"
        | \{\s*"[^"]*:[^"]*"\s*:\s*\{\s*"[^"]*:[^"]*"\s*:\s*\[
    )"""
)
_FACT_LINE = re.compile(rb"\s*(?:<\S*>|_:\S+)\s*<\S*>.*\.\s*")
_ARCHIVE = re.compile(rb"7z\xbc\xaf|Rar!\x1a|(?s:.{257})ustar")
_HEAD_BYTES = 1 << 16
_LINES_MAX = 100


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
    found = [file for path in given for file in (_rdf_files(path, set()) if path.is_dir() else [path])]
    if not found:
        raise ValueError("there is no RDF file: names end in .nt, .nq, .ttl, .trig, .rdf, .jsonld, .n3 or .zip")
    root = os.path.commonpath([path if path.is_dir() else path.parent for path in given])
    return [(file.relative_to(root).as_posix(), file) for file in found]


def _rdf_files(directory: Path, visited: set[Path]) -> Iterator[Path]:
    # A link may lead back to a directory above.
    if directory.resolve() in visited:
        return
    visited.add(directory.resolve())
    for path in sorted(directory.iterdir()):
        if path.name.startswith("."):
            continue
        if path.is_dir():
            yield from _rdf_files(path, visited)
        elif path.is_file() and _is_rdf(path):
            if _OLD_COPY.search(path.name.lower()):
                raise ValueError(f"{path} has RDF, and the name of an old copy: move it away, or name the files to load")
            yield path


def _is_rdf(path: Path) -> bool:
    opener = _OPENERS.get(path.suffix.lower())
    name = (path.stem if opener else path.name).lower()
    if _EXTENSIONS.search(name):
        return True
    if _NO_DATA.search(name):
        return False
    with (opener or open)(path, "rb") as file:
        head: bytes = file.read(_HEAD_BYTES)
    is_cut = len(head) == _HEAD_BYTES
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        head = head.decode("utf-16", "replace").encode()
    lines = [line for line in head.splitlines() if line.strip() and not line.lstrip().startswith(b"#")][:_LINES_MAX]
    facts = sum(bool(_FACT_LINE.fullmatch(line)) for line in lines)
    is_doubtful = 2 * facts >= len(lines) if lines else is_cut
    return is_doubtful or bool(_RDF.match(head) or _ARCHIVE.match(head))
