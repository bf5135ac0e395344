"""RDF terms, and their syntax in N-Triples, in results as TSV, and in RDF Patch."""

import functools
import re
from dataclasses import dataclass
from typing import Self

from ._errors import ProtocolError

XSD = "http://www.w3.org/2001/XMLSchema#"
RDF = "http://www.w3.org/1999/02/22-rdf-syntax-ns#"


class IRI(str):
    """An IRI, without angle brackets. As a binding, a plain `str` is always a literal."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"IRI({super().__repr__()})"


class BlankNode(str):
    """A blank node of the database. Its text is `_:` and its label, which stays the same in all results."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"BlankNode({super().__repr__()})"


class Text(str):
    """A cell of a data frame: the text of a literal, which keeps its language or datatype when it is bound or inserted."""

    __slots__ = ("datatype", "language")
    datatype: str
    language: str | None

    def __new__(cls, text: str, datatype: str = XSD + "string", language: str | None = None) -> Self:
        self = super().__new__(cls, text)
        self.datatype = datatype
        self.language = language
        return self

    def __reduce__(self) -> tuple[type[Text], tuple[str, str, str | None]]:
        return type(self), (str(self), self.datatype, self.language)

    @property
    def literal(self) -> Literal:
        """The term that this text stands for."""
        return Literal(str(self), self.datatype, self.language)


@dataclass(frozen=True)
class Literal:
    """A literal as it is stored. `str()` returns its text.

    With a `language`, such as `en` or `ar--rtl`, the `datatype` is set by itself.
    """

    text: str
    datatype: str = XSD + "string"
    language: str | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.text, str):
            raise TypeError(f"the text of a literal is a str, not {type(self.text).__name__}: bind the value itself")
        if self.language is None:
            return
        datatype = RDF + ("dirLangString" if "--" in self.language else "langString")
        if self.datatype not in (XSD + "string", datatype):
            raise ValueError("a literal has a language or a datatype, but not both")
        object.__setattr__(self, "datatype", datatype)
        object.__setattr__(self, "language", self.language.lower())

    def __str__(self) -> str:
        return self.text


@dataclass(frozen=True)
class TripleTerm:
    """A triple that is the object of another one (RDF 1.2)."""

    subject: Term
    predicate: Term
    object: Term


Term = IRI | BlankNode | Literal | TripleTerm

_TOKEN = re.compile(
    r"""[ \t]*(?:
        (?P<triple><<\()
      | <(?P<iri>[^<>]*)>
      | (?P<blank>_:[^ \t]+)
      | "(?P<text>[^"\\]*(?:\\.[^"\\]*)*)"(?:@(?P<language>[-A-Za-z0-9]+)|\^\^<(?P<datatype>[^<>]*)>)?
      | (?P<boolean>true|false)
      | (?P<double>[-+]?[0-9.]+[eE][-+]?[0-9]+)
      | (?P<decimal>[-+]?[0-9]*\.[0-9]+)
      | (?P<integer>[-+]?[0-9]+)
    )""",
    re.VERBOSE,
)
_TRIPLE_END = re.compile(r"[ \t]*\)>>")
_ESCAPE = re.compile(r"\\(?:u([0-9A-Fa-f]{4})|U([0-9A-Fa-f]{8})|(.))")
_ESCAPED = {"t": "\t", "b": "\b", "n": "\n", "r": "\r", "f": "\f"}

_SURROGATE = re.compile(r"[\ud800-\udfff]")
_WRITTEN_PART = re.compile(r'<[^<> ]*>|"[^"\\]*(?:\\.[^"\\]*)*"|_:[^ ]+')
_STORED_LABEL = re.compile(r"\w([-.\w]*[-\w])?", re.ASCII)
VALID_IRI = re.compile(r'[A-Za-z][-+.A-Za-z0-9]*:[^\x00-\x20<>"{}|^`\\\ud800-\udfff]*')
_VALID_BLANK_NODE = re.compile(r'_:[^\x00-\x20<>"()\\]+')
_VALID_LANGUAGE = re.compile(r"[a-z]+(-[a-z0-9]+)*(--(ltr|rtl))?")


def parse(text: str) -> Term:
    """Reads a text that is one term."""
    term, end = parse_at(text, 0)
    if end != len(text):
        raise _no_term(text)
    return term


def parse_at(text: str, start: int) -> tuple[Term, int]:
    """Reads the term that begins at an offset, and returns it with the offset of its end."""
    token = _TOKEN.match(text, start)
    if token is None:
        raise _no_term(text[start:])
    kind = token.lastgroup or ""
    end = token.end()

    if kind == "iri":
        name = unescape(token["iri"])
        # RDF Patch writes blank nodes in angle brackets.
        return _stored_blank_node(name[2:]) if name.startswith("_:") else IRI(name), end
    if kind == "blank":
        return BlankNode(token["blank"]), end
    if token["text"] is not None:
        return Literal(unescape(token["text"]), token["datatype"] or XSD + "string", token["language"]), end
    if kind != "triple":
        return Literal(token[kind], XSD + kind), end

    subject, end = parse_at(text, end)
    predicate, end = parse_at(text, end)
    object_, end = parse_at(text, end)
    closing = _TRIPLE_END.match(text, end)
    if closing is None:
        raise _no_term(text[start:])
    return TripleTerm(subject, predicate, object_), closing.end()


def _stored_blank_node(label: str) -> BlankNode:
    """Patches have the labels that another system has chosen. Results have them as Beam stores them."""
    return BlankNode(f"_:{label}" if _STORED_LABEL.fullmatch(label) else f"_:escaped_{label.encode().hex()}")


def _no_term(text: str) -> ProtocolError:
    return ProtocolError(f"the response has something that is no RDF term: {text[:80]!r}")


def unescape(text: str) -> str:
    """Replaces the escape sequences of N-Triples."""
    return _ESCAPE.sub(_unescaped, text) if "\\" in text else text


def _unescaped(escape: re.Match[str]) -> str:
    digits = escape[1] or escape[2]
    return chr(int(digits, 16)) if digits else _ESCAPED.get(escape[3], escape[3])


def write(term: Term) -> str:
    """Returns a term in the syntax of N-Triples. Raises ValueError if a part of it could be read as more syntax."""
    if isinstance(term, IRI):
        return f"<{checked_iri(term)}>"
    if isinstance(term, BlankNode):
        return _checked(term, _VALID_BLANK_NODE, "a blank node such as _:b1")
    if isinstance(term, TripleTerm):
        return f"<<( {write(term.subject)} {write(term.predicate)} {write(term.object)} )>>"
    if not isinstance(term, Literal):
        raise TypeError(f"{term!r} is not an IRI, a BlankNode, a Literal or a TripleTerm")

    return quoted(term.text) + suffix(term.datatype, term.language)


def quoted(text: str) -> str:
    """Returns a text as a string of N-Triples. `str.translate` would take several times as long."""
    if not text.isascii() and _SURROGATE.search(text):
        raise ValueError(f"{text[:80]!r} has half of a surrogate pair, so it is no Unicode: decode its source again")
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return '"' + escaped.replace("\n", "\\n").replace("\r", "\\r").replace("\t", "\\t") + '"'


@functools.lru_cache(256)
def suffix(datatype: str, language: str | None) -> str:
    """Returns what follows the string of a literal."""
    if language is not None:
        return "@" + _checked(language.lower(), _VALID_LANGUAGE, "a language tag")
    return "" if datatype == XSD + "string" else f"^^<{checked_iri(datatype)}>"


def blank_nodes(written: str) -> list[re.Match[str]]:
    """Finds the blank nodes of a term that `write` has returned."""
    if not written.startswith(("_:", "<<(")):
        return []
    return [part for part in _WRITTEN_PART.finditer(written) if part[0].startswith("_:")]


def checked_iri(text: str) -> str:
    """Raises ValueError unless a text can stand in angle brackets as an absolute IRI."""
    return _checked(text, VALID_IRI, "an absolute IRI")


def _checked(text: str, valid: re.Pattern[str], what: str) -> str:
    if not valid.fullmatch(text):
        raise ValueError(f"{str(text)!r} is not {what}")
    return text
