"""Finds what bindings need to know of a SPARQL text: its variables, where they stand, and where each WHERE begins.

This is no parser. It follows brackets and the positions within triples, and leaves all other mistakes to the gateway.
"""

import enum
import functools
from dataclasses import dataclass, field

from ._tokens import Token, tokens

_CLOSING = {"{": "}", "(": ")", "[": "]", "<<": ">>", "<<(": ")>>", "{|": "|}"}
_QUERY_FORMS = ("SELECT", "ASK", "CONSTRUCT", "DESCRIBE")
_MODIFIERS = ("GROUP", "HAVING", "ORDER", "LIMIT", "OFFSET", "VALUES")
# Programs send a few short texts again and again. The cache holds at most 128 texts of this length.
_CACHED_CHARACTERS = 10_000


@dataclass
class Where:
    """The offsets of the braces around a pattern."""

    opening: int
    closing: int
    is_sub_select: bool
    visible: set[str]
    """The variables of the pattern, without those that a sub-select keeps to itself."""
    hidden: set[str]


@dataclass
class Operation:
    """A query, or one operation of an update."""

    variables: set[str] = field(default_factory=set)
    where: Where | None = None
    form: str | None = None
    """The keyword of a query, such as SELECT."""
    is_short: bool = False
    """The pattern is also the template, as in DELETE WHERE and CONSTRUCT WHERE."""
    head_end: int = 0
    """The offset after the keyword of a short form, or after the last token that may come before WHERE in DESCRIBE."""


@dataclass
class Outline:
    """The operations of a text. Callers share it, and do not change it."""

    operations: list[Operation] = field(default_factory=lambda: [Operation()])
    roles: dict[str, str] = field(default_factory=dict)
    """The variables that stand where no literal can, each with `subject`, `predicate` or `graph`."""
    unpaired: Token | None = None
    """The first quote or bracket that lacks its partner."""

    @property
    def variables(self) -> set[str]:
        return {name for operation in self.operations for name in operation.variables}


def outline(text: str) -> Outline:
    """Reads a query or an update."""
    return _cached(text) if len(text) <= _CACHED_CHARACTERS else _Reader().read(text)


@functools.lru_cache(128)
def _cached(text: str) -> Outline:
    return _Reader().read(text)


class _Next(enum.Enum):
    """What the next term or bracket is."""

    SUBJECT = enum.auto()
    VERB = enum.auto()
    OBJECT = enum.auto()
    REIFIER = enum.auto()
    GRAPH = enum.auto()
    ARGUMENT = enum.auto()
    """A part of FILTER, BIND or SERVICE, up to the next bracket."""
    ROWS = enum.auto()
    """A part of VALUES, up to its braces."""
    CLAUSE = enum.auto()
    """A part of a sub-select, outside of its pattern."""
    ITEM = enum.auto()
    """A part of an expression, a path, a collection or the rows of VALUES."""


_AFTER_KEYWORD = {
    "GRAPH": _Next.GRAPH,
    "FILTER": _Next.ARGUMENT,
    "BIND": _Next.ARGUMENT,
    "SERVICE": _Next.ARGUMENT,
    "VALUES": _Next.ROWS,
    "SELECT": _Next.CLAUSE,
}
_AFTER_SIGN = {
    ".": _Next.SUBJECT,
    ";": _Next.VERB,
    ",": _Next.OBJECT,
    "/": _Next.VERB,
    "|": _Next.VERB,
    "~": _Next.REIFIER,
}
_IN_TRIPLES = (_Next.SUBJECT, _Next.VERB, _Next.OBJECT, _Next.REIFIER)


@dataclass
class _Group:
    """An open bracket."""

    opening: Token
    next: _Next
    subject: str | None = None
    has_inverse: bool = False
    """The current path has a `^`, so it may begin at a literal."""
    visible: set[str] = field(default_factory=set)
    hidden: set[str] = field(default_factory=set)
    selected: set[str] | None = None
    """The variables that a sub-select returns, or `*`."""
    is_selecting: bool = False


class _Reader:
    """Keeps open brackets in a list, because Beam allows more levels than Python's stack has."""

    def __init__(self) -> None:
        self._outline = Outline()
        self._groups: list[_Group] = []
        self._previous = Token("sign", "", 0, 0)
        self._awaits_template = False
        self._has_modifiers = False
        self._where_group: _Group | None = None

    def read(self, text: str) -> Outline:
        for token in tokens(text):
            if token.kind == "variable":
                self._operation.variables.add(token.text)
            if token.kind == "sign" and token.text in "\"'":
                self._note_unpaired(token)
            elif token.kind == "closing":
                self._close(token)
            elif self._groups:
                self._within(self._groups[-1], token)
            else:
                self._outside(token)
            self._previous = token
        if self._groups:
            self._note_unpaired(self._groups[-1].opening)
        return self._outline

    @property
    def _operation(self) -> Operation:
        return self._outline.operations[-1]

    def _note_unpaired(self, token: Token) -> None:
        self._outline.unpaired = self._outline.unpaired or token

    def _outside(self, token: Token) -> None:
        operation = self._operation
        if token.kind == "word":
            self._clause(token)
        elif token.kind == "opening":
            self._open_outermost(token)
        elif token.kind == "sign" and token.text == ";":
            self._outline.operations.append(Operation())
            self._awaits_template = False

        if operation.form == "DESCRIBE" and operation.where is None and not self._has_modifiers:
            operation.head_end = token.end
            if token.kind == "variable":
                self._note_role(token.text, "subject")

    def _clause(self, word: Token) -> None:
        operation = self._operation
        if word.text in _QUERY_FORMS:
            operation.form = word.text
        if word.text in ("CONSTRUCT", "DELETE", "INSERT"):
            self._awaits_template = True
            operation.head_end = word.end
        elif word.text == "WHERE":
            operation.is_short = self._awaits_template
            self._awaits_template = False
        elif word.text in _MODIFIERS:
            self._has_modifiers = True

    def _open_outermost(self, token: Token) -> None:
        is_braces = token.text == "{"
        group = _Group(token, _Next.SUBJECT if is_braces else _Next.ITEM)
        self._groups.append(group)
        if not is_braces:
            return
        if self._awaits_template:
            self._awaits_template = False
        elif not self._has_modifiers:
            self._where_group = group
        elif not self._follows("EXISTS"):
            group.next = _Next.ITEM

    def _follows(self, word: str) -> bool:
        return self._previous.kind == "word" and self._previous.text == word

    def _within(self, group: _Group, token: Token) -> None:
        if token.kind == "variable":
            group.visible.add(token.text)
            self._select(token.text)

        if token.kind == "opening":
            self._open(group, token)
        elif token.kind == "word":
            self._keyword(group, token.text)
        elif token.kind == "sign":
            self._sign(group, token.text)
        else:
            self._term(group, token.text if token.kind == "variable" else None)

    def _select(self, name: str) -> None:
        is_alias = self._follows("AS") and len(self._groups) > 1
        group = self._groups[-2 if is_alias else -1]
        if group.is_selecting and group.selected is not None:
            group.selected.add(name)

    def _open(self, outer: _Group, token: Token) -> None:
        is_rows = outer.next is _Next.ROWS or (outer.next is _Next.CLAUSE and not outer.is_selecting)
        if token.text == "(" or (is_rows and not self._follows("EXISTS")):
            first = _Next.ITEM
        else:
            first = _Next.VERB if token.text in ("[", "{|") else _Next.SUBJECT
        self._groups.append(_Group(token, first))

        if outer.next is _Next.CLAUSE:
            outer.is_selecting &= token.text != "{"
        elif outer.next is _Next.ARGUMENT or (token.text in ("{", "{|") and outer.next is not _Next.ITEM):
            outer.next = _Next.SUBJECT
        else:
            self._term(outer, None)

    def _keyword(self, group: _Group, word: str) -> None:
        if group.next not in _IN_TRIPLES:
            return
        group.next = _AFTER_KEYWORD.get(word, _Next.SUBJECT)
        if word == "SELECT":
            group.selected = set()
            group.is_selecting = True

    def _sign(self, group: _Group, sign: str) -> None:
        if sign == "*":
            self._select(sign)
        elif sign == "^":
            in_triples = (outer for outer in reversed(self._groups) if outer.next is not _Next.ITEM)
            next(in_triples, group).has_inverse = True
        elif sign in _AFTER_SIGN and group.next in _IN_TRIPLES:
            group.next = _AFTER_SIGN[sign]
            group.has_inverse &= sign not in ".;"

    def _term(self, group: _Group, variable: str | None) -> None:
        """Takes a variable, or None for a constant or a bracket."""
        if group.next is _Next.SUBJECT:
            group.subject = variable
            group.has_inverse = False
            group.next = _Next.VERB
        elif group.next is _Next.VERB:
            self._note_role(variable, "predicate")
            group.next = _Next.OBJECT
        elif group.next is _Next.OBJECT:
            if not group.has_inverse:
                self._note_role(group.subject, "subject")
            group.next = _Next.SUBJECT
        elif group.next in (_Next.REIFIER, _Next.GRAPH):
            self._note_role(variable, "graph" if group.next is _Next.GRAPH else "subject")
            group.next = _Next.SUBJECT

    def _note_role(self, variable: str | None, role: str) -> None:
        if variable is not None:
            self._outline.roles.setdefault(variable, role)

    def _close(self, token: Token) -> None:
        if not self._groups or _CLOSING[self._groups[-1].opening.text] != token.text:
            self._note_unpaired(token)
            return
        group = self._groups.pop()
        if group.selected is not None and "*" not in group.selected:
            group.hidden |= group.visible - group.selected
            group.visible &= group.selected

        if self._groups:
            self._groups[-1].visible |= group.visible
            self._groups[-1].hidden |= group.hidden
        elif group is self._where_group:
            is_sub_select = group.selected is not None
            self._operation.where = Where(group.opening.start, token.start, is_sub_select, group.visible, group.hidden)
