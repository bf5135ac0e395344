"""Beam, an RDF database with SPARQL that survives the loss of a datacenter.

    with beam_rdf.serve() as db:
        db.load("people.ttl")
        frame = db.query("SELECT * { ?s ?p ?o }").to_pandas()

`serve` starts a database on this machine, and `connect` reaches a cluster through its gateways.
"""

from ._changes import Feed
from ._client import Client, Inserted, Loaded, Patched, Updated
from ._connect import connect
from ._errors import (
    AccessError,
    BeamError,
    ConflictError,
    DatabaseExistsError,
    IncompleteResultError,
    LimitError,
    NotFoundError,
    OutcomeUnknownError,
    ParseError,
    ProtocolError,
    RequestError,
    ServerError,
    StartError,
    TimeLimitError,
    TlsError,
    TransactionClosedError,
    TransactionLostError,
    UnavailableError,
    VersionError,
    ViolationError,
)
from ._patch import Change, Fact
from ._program import program
from ._reading import Findings
from ._result import Result, Row
from ._serve import Server, serve
from ._terms import IRI, XSD, BlankNode, Literal, Term, Text, TripleTerm
from ._transaction import Transaction
from ._version import Version
from ._warnings import BeamWarning

__all__ = [
    "IRI",
    "XSD",
    "AccessError",
    "BeamError",
    "BeamWarning",
    "BlankNode",
    "Change",
    "Client",
    "ConflictError",
    "DatabaseExistsError",
    "Fact",
    "Feed",
    "Findings",
    "IncompleteResultError",
    "Inserted",
    "LimitError",
    "Literal",
    "Loaded",
    "NotFoundError",
    "OutcomeUnknownError",
    "ParseError",
    "Patched",
    "ProtocolError",
    "RequestError",
    "Result",
    "Row",
    "Server",
    "ServerError",
    "StartError",
    "Term",
    "Text",
    "TimeLimitError",
    "TlsError",
    "Transaction",
    "TransactionClosedError",
    "TransactionLostError",
    "TripleTerm",
    "UnavailableError",
    "Updated",
    "Version",
    "VersionError",
    "ViolationError",
    "connect",
    "program",
    "serve",
]
