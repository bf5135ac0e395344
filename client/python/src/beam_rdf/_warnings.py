"""Warnings about arguments that are probably mistakes, and about rows that are missing."""

import inspect
import warnings


class BeamWarning(UserWarning):
    """A call goes on, but probably does not do what was meant. Python's `warnings` can turn it into an error."""


def warn(message: str) -> None:
    """Names the line of the program that has called this package."""
    level = 1
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__package__") == __package__:
        frame = frame.f_back
        level += 1
    warnings.warn(message, BeamWarning, stacklevel=level)
