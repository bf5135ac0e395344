"""RDF as the body of a request that can be sent more than once."""

import codecs
import contextlib
import enum
import gzip
import io
import os
import re
import tempfile
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from typing import IO, Any

from . import _form
from ._gateway import Body
from ._reading import Contexts

Source = str | os.PathLike[str] | bytes | IO[bytes] | IO[str]
Paths = list[Any] | tuple[Any, ...]
"""Paths of files and directories."""

_CHUNK_BYTES = 1 << 18
_BY_CONTENT = "application/octet-stream"
_MEDIA_TYPES = {
    name: media_type
    for media_type, names in {
        "text/turtle": ["turtle", "ttl", "n3"],
        "application/x-turtlestar": ["turtlestar", "ttls"],
        "application/x-trigstar": ["trigstar", "trigs"],
        "application/n-triples": ["ntriples", "nt"],
        "application/n-quads": ["nquads", "nq"],
        "application/trig": ["trig"],
        "application/rdf+xml": ["rdfxml", "rdf", "xml"],
        "application/ld+json": ["jsonld", "json-ld"],
    }.items()
    for name in [media_type, *names]
}
_SHORT_NAMES = {_MEDIA_TYPES[name]: name for name in ["ttl", "ttls", "trig", "trigs", "nt", "nq", "rdf", "jsonld"]}
_WITH_GRAPHS = ("application/n-quads", "application/trig", "application/x-trigstar", "application/ld+json")
_EXTENSIONS = {"owl": "rdfxml", "rdfs": "rdfxml", "json": "jsonld"}
# The beginnings of zip, gzip, bzip2, xz, Zstandard with its skippable frames, and binary RDF.
_PACKED = re.compile(rb"PK[\x03\x05\x07]|\x1f\x8b|BZh[1-9]|\xfd7zXZ|\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18|BRDF")
_BEGINNING_BYTES = 8


class Content(enum.Enum):
    """What a body may have."""

    ANY = enum.auto()
    TRIPLES = enum.auto()
    """It is declared as a format that cannot name graphs, so the gateway refuses facts that do."""


@dataclass(frozen=True)
class Upload:
    """A body, and the parameters that belong to it."""

    body: Body
    name: str | None
    """The name of its file, if it has only one."""
    format: str | None
    """The format of the files of a form, where no media type can declare it."""
    contexts: list[str]
    """`URL=FILE` for each context among the files of a form."""

    def parameters(self, context: str) -> list[tuple[str, str]]:
        """`context` is the name of the parameter for contexts."""
        return [(context, value) for value in self.contexts] + ([("format", self.format)] if self.format else [])


@contextlib.contextmanager
def opened(
    source: Source | Paths | None,
    data: str | bytes | None,
    format: str | None,
    contexts: Contexts | None = None,
    allowed: Content = Content.ANY,
) -> Iterator[Upload]:
    """Yields the upload of a file, of several files, of a directory, or of `data`."""
    if (source is None) == (data is None):
        raise TypeError("give either a file or `data`")
    if format is not None and str(format).lower() not in _MEDIA_TYPES:
        raise ValueError(f"{format!r} is no format: use turtle, ntriples, nquads, trig, rdfxml or jsonld")

    copies = [_part(f"context-{number}.jsonld", path) for number, path in enumerate((contexts or {}).values())]
    named = [f"{url}={copy.name}" for url, copy in zip(contexts or {}, copies)]
    short_format = None if format is None else _SHORT_NAMES[_MEDIA_TYPES[format.lower()]]
    if isinstance(source, (str, os.PathLike)) and os.path.isdir(source):
        source = [source]
    if isinstance(source, (list, tuple)):
        if allowed is Content.TRIPLES:
            raise ValueError("a transaction loads only one file at a time into `graph`")
        parts = [_part(name, path) for name, path in _form.files(source)]
        yield Upload(_form.body(copies + parts), None, short_format, named)
        return

    with _one_file(source, data, format, allowed) as (part, known_format):
        if copies or (part.name and known_format is None):
            body = _form.body([*copies, _form.Part(part.name or "data", part.length, part.chunks)])
            yield Upload(body, part.name or None, short_format, named)
        else:
            media_type = _BY_CONTENT if known_format is None else _MEDIA_TYPES[known_format.lower()]
            yield Upload(Body(media_type, part.length, part.chunks), part.name or None, None, [])


@contextlib.contextmanager
def as_it_is(source: Source | None, data: str | bytes | None, media_type: str) -> Iterator[Body]:
    """Yields one file, or `data`, as the body of a request."""
    with _one_file(source, data, None, Content.ANY) as (part, _):
        yield Body(media_type, part.length, part.chunks)


def _part(name: str, path: str | os.PathLike[str]) -> _form.Part:
    """A file that is open only while it is sent, because a directory may have more files than a process may open."""
    length = os.path.getsize(path)

    def chunks() -> Iterator[bytes]:
        with open(path, "rb") as file:
            yield from _chunks(file, 0, length)

    return _form.Part(name, length, chunks)


@contextlib.contextmanager
def _one_file(
    source: Source | None, data: str | bytes | None, format: str | None, allowed: Content
) -> Iterator[tuple[_form.Part, str | None]]:
    """Yields the file, whose name may be empty, and its format if that is known."""
    with contextlib.ExitStack() as stack:
        file: IO[Any]
        if isinstance(source, (str, os.PathLike)):
            file = stack.enter_context(open(_checked_path(source), "rb"))
        elif source is None or isinstance(source, bytes):
            content = data if source is None else source
            file = io.BytesIO(_encoded(content or b""))
        elif hasattr(source, "read"):
            file = source
        else:
            raise TypeError(f"a {type(source).__name__} is not a path or an open file: give RDF text as `data`")

        name = _name(file)
        if not _can_be_read_again(file):
            file = _copy(file, stack.enter_context(tempfile.TemporaryFile()))
        start = file.tell()
        if allowed is Content.TRIPLES:
            format = _format_of_triples(format, name, _beginning(file))
        length = max(0, file.seek(0, os.SEEK_END) - start)
        yield _form.Part(name or "", length, partial(_chunks, file, start, length)), format


def _beginning(file: IO[Any]) -> bytes:
    """The first bytes of a file, or of its content if it is gzip."""
    start = file.tell()
    first: bytes = file.read(_BEGINNING_BYTES)
    if not first.startswith(b"\x1f\x8b"):
        return first
    file.seek(start)
    try:
        with gzip.GzipFile(fileobj=file, mode="rb") as content:
            return content.read(_BEGINNING_BYTES)
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise ValueError(f"the gzip file is damaged: {error}") from error


def _format_of_triples(format: str | None, name: str | None, beginning: bytes) -> str:
    """Raises ValueError if the content may name graphs. A declared format does not apply to the members of an archive."""
    advice = "so a transaction cannot load it into `graph`: leave `graph` out, or give Turtle, N-Triples or RDF/XML, plain or in gzip"
    if _PACKED.match(beginning):
        raise ValueError(f"a packed file can name graphs, {advice}")

    if format is None and beginning.removeprefix(codecs.BOM_UTF8).startswith((b"<?xml", b"<rdf:")):
        return "rdfxml"
    if format is None:
        extension = os.path.splitext((name or "").lower().removesuffix(".gz"))[1][1:]
        format = extension if extension in _MEDIA_TYPES else _EXTENSIONS.get(extension, "turtle")
    if _MEDIA_TYPES[format.lower()] in _WITH_GRAPHS:
        raise ValueError(f"the format {format} can name graphs, {advice}")
    return format


def _checked_path(path: str | os.PathLike[str]) -> str | os.PathLike[str]:
    looks_like_rdf = isinstance(path, str) and re.search(r"\n|^\s*[<@{]", path) and not os.path.exists(path)
    if looks_like_rdf:
        raise ValueError("a str is the path of a file: give RDF text as `data`")
    return path


def _name(file: IO[Any]) -> str | None:
    path = getattr(file, "name", None)
    return os.fsencode(os.path.basename(path)).decode(errors="replace") if isinstance(path, str) and path else None


def _encoded(content: str | bytes) -> bytes:
    """Text is sent as UTF-8. A byte-order mark overrules the encoding that XML declares."""
    if not isinstance(content, str):
        return content
    return content.encode("utf-8-sig" if content.startswith("<?xml") else "utf-8")


def _can_be_read_again(file: object) -> bool:
    """Pipes and downloads cannot, and other wrappers may not know their length."""
    return isinstance(file, (io.BufferedReader, io.BufferedRandom, io.FileIO, io.BytesIO)) and file.seekable()


def _copy(file: IO[Any], copy: IO[bytes]) -> IO[bytes]:
    copy.write(_encoded(file.read(_CHUNK_BYTES)))
    while chunk := file.read(_CHUNK_BYTES):
        copy.write(chunk.encode() if isinstance(chunk, str) else chunk)
    copy.seek(0)
    return copy


def _chunks(file: IO[Any], start: int, length: int) -> Iterator[bytes]:
    """Fails before the last chunk if the file has another length now, so that a part of it is never committed."""
    file.seek(start)
    while length > 0:
        chunk = file.read(min(_CHUNK_BYTES, length))
        length -= len(chunk)
        if not chunk or (length == 0 and file.read(1)):
            raise OSError("the file has changed while it was loaded")
        yield chunk
