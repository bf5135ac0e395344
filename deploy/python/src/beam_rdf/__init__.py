"""Beam, an RDF database with SPARQL that survives the loss of a datacenter."""

from ._program import program

__all__ = ["program"]
