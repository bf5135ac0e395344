"""Writes the values of a column as terms in the syntax of N-Triples.

What the caller declares for a column counts first, then the class of a value, and then the metadata of the column.
"""

import math
import numbers
import re
import sys
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import partial
from typing import Any
from urllib.parse import quote

from . import _terms
from ._errors import ProtocolError
from ._table import Column, Rounded
from ._terms import IRI, XSD, BlankNode, Literal, Text
from ._values import has_values, is_integer_type, to_term, to_value

Writer = Callable[[Any], str]

_EXACT_BELOW = 2**sys.float_info.mant_dig
_SUFFIXES = {name: f'"^^<{XSD}{name}>' for name in ("integer", "double", "decimal")}
_MIDNIGHT = re.compile(r"T00:00:00(Z|[-+]..:..)?$")
# These parts are valid, although Python's values cannot hold them.
_BEYOND_PYTHON = {"date": re.compile(r"(Z|[-+]\d\d:\d\d)$"), "other": re.compile(r"(?<=\.\d{6})\d+")}


@dataclass(frozen=True)
class Declared:
    """What the caller says about a column. At most one of these is set."""

    prefix: str | None = None
    """The values are IRIs, or their ends if the prefix is not empty."""
    language: str | None = None
    datatype: str | None = None


class Cells:
    """A column whose values become terms."""

    def __init__(self, column: Column, declared: Declared | None = None) -> None:
        self.column = column
        self._general, self._by_class = _writers(column, declared or Declared())

    def write(self, rows: slice) -> list[str | None]:
        """Returns the terms of some rows, with None for missing values. An error names the column and the row."""
        values = self.column.read(rows)
        writers = {kind: self._by_class.get(kind, self._general) for kind in set(map(type, values))}
        terms: list[str | None] = []
        try:
            for value in values:
                terms.append(None if value is None else writers[type(value)](value))
        except (TypeError, ValueError) as error:
            kind = TypeError if isinstance(error, TypeError) else ValueError
            raise kind(f"{self.place(rows.start + len(terms))}: {error}") from error
        return terms

    def place(self, row: int) -> str:
        """Names a cell in a message. Rows count from 0, as with `iloc`."""
        return f"row {row} of {self.column.name!r}"


def _writers(column: Column, declared: Declared) -> tuple[Writer, Mapping[type, Writer]]:
    """Returns a writer for any value, and the writers that take its place for some classes."""
    write: Writer
    by_class: Mapping[type, Writer] = {}
    if declared.prefix is not None:
        write = partial(_resource, declared.prefix)
        by_class = {IRI: _iri, str: partial(_prefixed, declared.prefix) if declared.prefix else _whole}
    elif declared.language is not None:
        write = partial(_tagged, _terms.suffix(XSD + "string", declared.language))
    elif declared.datatype is not None:
        write = partial(_converted, _terms.checked_iri(declared.datatype))
    elif column.datatype is not None:
        # Times and numbers need no escapes.
        suffix = _terms.suffix(column.datatype, None)
        return lambda text: f'"{text}"{suffix}', {}
    else:
        return _term, {**_FAST, **_by_metadata(column.metadata)}

    datatype = column.datatype
    if datatype is None:
        return write, by_class
    return lambda text: write(Text(text, datatype)), {}


def _by_metadata(metadata: Mapping[str, str]) -> Mapping[type, Writer]:
    if metadata.get("rdf") == "resource":
        return {str: _noted_resource}
    if metadata.get("rdf") == "term":
        return {str: _noted_term}
    if metadata.get("rdf") == "decimal":
        return {float: partial(_converted, XSD + "decimal")}
    if "language" in metadata or "datatype" in metadata:
        return {str: _with_suffix(metadata.get("datatype", XSD + "string"), metadata.get("language"))}
    return {}


def _with_suffix(datatype: str, language: str | None) -> Writer:
    suffix = _terms.suffix(datatype, language)
    return lambda text: _terms.quoted(text) + suffix


def _term(value: object) -> str:
    if isinstance(value, (list, set, frozenset)):
        raise TypeError(f"a cell has one value, not a {type(value).__name__}: give each a row, as `explode` does")
    return _terms.write(to_term(value))


def _iri(text: str) -> str:
    return f"<{_terms.checked_iri(text)}>"


# Each of these returns what `_term` does, without an object for the term.
_FAST: Mapping[type, Writer] = {
    str: _terms.quoted,
    IRI: _iri,
    Text: lambda text: _terms.quoted(text) + _terms.suffix(text.datatype, text.language),
    int: lambda number: f'"{number}{_SUFFIXES["integer"]}' if number.bit_length() <= 64 else _term(number),
    float: lambda number: f'"{number!r}{_SUFFIXES["double"]}' if math.isfinite(number) else _term(number),
    Decimal: lambda number: f'"{number:f}{_SUFFIXES["decimal"]}' if number.is_finite() else _term(number),
    bool: {True: _term(True), False: _term(False)}.__getitem__,
}


def _noted_resource(text: str) -> str:
    try:
        return _terms.write(BlankNode(text) if text.startswith("_:") else IRI(text))
    except ValueError as error:
        raise ValueError(f"{error}, but the query returned IRIs there: give the column another name") from None


def _noted_term(text: str) -> str:
    try:
        return _terms.write(_terms.parse(text))
    except ProtocolError:
        raise ValueError(f"{text!r} is no term of N-Triples, although the metadata says `rdf: term`") from None


def _resource(prefix: str, value: object) -> str:
    term = None if isinstance(value, uuid.UUID) else to_term(value)
    if isinstance(term, (IRI, BlankNode)):
        return _terms.write(term)
    text = _identifier(to_value(value) if isinstance(value, Literal) else value)
    return _prefixed(prefix, text) if prefix else _whole(text)


def _whole(text: str) -> str:
    if not _terms.VALID_IRI.fullmatch(text):
        raise ValueError(f"{text!r} is not an absolute IRI: correct it, or give the column a prefix in `iris`")
    return f"<{text}>"


def _prefixed(prefix: str, text: str) -> str:
    if not text:
        raise ValueError("an empty text names nothing: replace it by None")
    return f"<{prefix}{quote(text, safe='')}>"


def _identifier(value: object) -> str:
    if isinstance(value, float) and value.is_integer():
        return _digits(value)
    if isinstance(value, (str, numbers.Integral, uuid.UUID)) and not isinstance(value, bool):
        return str(value)
    raise TypeError(f"{value!r} cannot become an IRI: give an IRI, or a str, an int or a UUID with a prefix in `iris`")


def _digits(value: float) -> str:
    """pandas turns the integers of a column into floats if one is missing, and large ones lose digits there."""
    if abs(value) >= _EXACT_BELOW or isinstance(value, Rounded):
        raise ValueError(f"{value!r} is a float that may have lost digits: read the column as str, or as pandas' Int64")
    return str(int(value))


def _tagged(suffix: str, value: object) -> str:
    if _is_complete(value):
        return _term(value)
    if not isinstance(value, (str, Literal)):
        raise TypeError(f"{value!r} is no text, so it cannot have a language")
    return _terms.quoted(str(value)) + suffix


def _is_complete(value: object) -> bool:
    """A Literal with a language or a datatype of its own overrules those of its column."""
    return isinstance(value, Literal) and value.datatype != XSD + "string"


def _converted(datatype: str, value: object) -> str:
    if _is_complete(value):
        return _term(value)
    text = _lexical_form(datatype, value)
    if has_values(datatype):
        checked = _BEYOND_PYTHON["date" if datatype == XSD + "date" else "other"].sub("", text)
        if isinstance(to_value(Literal(checked, datatype)), Literal):
            raise ValueError(f"{text!r} is not a value of {datatype}: correct it, or give a Literal with that datatype")
    return _terms.quoted(text) + _terms.suffix(datatype, None)


def _lexical_form(datatype: str, value: object) -> str:
    if isinstance(value, (bytes, bytearray)) and datatype == XSD + "hexBinary":
        return value.hex().upper()
    term = to_term(value)
    if not isinstance(term, (Literal, IRI)):
        raise TypeError(f"{value!r} cannot have a datatype")
    text = str(term)
    source = term.datatype if isinstance(term, Literal) else None

    if source == XSD + "dateTime" and datatype == XSD + "date":
        return _MIDNIGHT.sub(r"\1", text)
    if source == XSD + "date" and datatype == XSD + "dateTime":
        return text + "T00:00:00"
    is_whole = is_integer_type(datatype) or datatype == XSD + "gYear"
    if isinstance(value, float) and value.is_integer() and (is_whole or datatype == XSD + "string"):
        text = _digits(value)
    elif source in (XSD + "double", XSD + "decimal") and (is_whole or datatype == XSD + "decimal"):
        digits = format(Decimal(text), "f")
        text = re.sub(r"\.0*$", "", digits) if is_whole else digits
    if datatype == XSD + "gYear" and re.fullmatch(r"-?[0-9]+", text):
        return text.zfill(5 if text[0] == "-" else 4)
    return text


def has_texts_like_iris(cells: Cells) -> bool:
    """Whether the first cells are written as texts, although they all look like IRIs."""
    sample = slice(0, 100)
    values = [value for value in cells.column.read(sample) if value is not None]
    look_like_iris = all(type(value) is str and re.fullmatch(r"(https?://|urn:)\S+", value) for value in values)
    return look_like_iris and any(term and term[-1] == '"' for term in cells.write(sample))
