"""Splits SPARQL into tokens as Beam does, so that a brace or a `?` in a string, an IRI or a comment is not taken for syntax."""

import re
from collections.abc import Iterator
from typing import NamedTuple

_LETTER = r"\w\u00b7\u00c0-\u1fff\u200c\u200d\u203f\u2040\u2070-\u218f\u2c00-\u2fef\u3001-\U000effff"
VARIABLE_NAME = rf"[{_LETTER}]+"

_NAME_PART = rf"(?:[-%:{_LETTER}]|\\.)"
_PREFIX = rf"(?:[{_LETTER}]+(?:[-.]+[{_LETTER}]+)*-*)?"
_IRI = r'<(?:[^\x00-\x20<>"{}|^`\\]|\\[uU])*>'
_NAME = rf"{_IRI}|(?![0-9]){_PREFIX}:(?:{_NAME_PART}(?:\.*{_NAME_PART})*)?"
_STRING = "|".join(
    [rf"{quote}{{3}}(?:[^{quote}\\]|\\.|{quote}(?!{quote}{{2}}))*{quote}{{3}}" for quote in "\"'"]
    + [rf"(?!{quote}{{3}}){quote}(?:[^{quote}\\\n\r]|\\.)*{quote}" for quote in "\"'"]
)
_NUMBER = r"[-+]?(?:[0-9]+\.[0-9]*(?=[eE])|[0-9]*\.[0-9]+|[0-9]+)(?:[eE][-+]?[0-9]+)?"

_KINDS = {
    "space": r"\s+|#[^\n\r]*",
    "variable": rf"[?$]{VARIABLE_NAME}",
    "constant": rf"{_NAME}|(?:{_STRING})(?:\s*@[-A-Za-z0-9]+|\s*\^\^\s*(?:{_NAME}))?|{_NUMBER}|(?:a|(?i:true|false))\b",
    "word": r"\w+",
    "opening": r"<<\(|<<|\{\||[{(\[]",
    "closing": r"\)>>|>>|\|\}|[})\]]",
    "sign": r".",
}
_TOKEN = re.compile("|".join(f"(?P<{kind}>{syntax})" for kind, syntax in _KINDS.items()), re.DOTALL)


class Token(NamedTuple):
    """A token and its offsets. The text of a word is in upper case, and that of a variable is its name."""

    kind: str
    text: str
    start: int
    end: int


def tokens(text: str) -> Iterator[Token]:
    """Yields all but spaces and comments. The quote of a string without an end is a sign."""
    for match in _TOKEN.finditer(text):
        kind = match.lastgroup or ""
        if kind == "variable":
            yield Token(kind, match[0][1:], *match.span())
        elif kind == "word":
            yield Token(kind, match[0].upper(), *match.span())
        elif kind != "space":
            yield Token(kind, match[0], *match.span())
