"""Checks, and waiting until they hold."""

import http.client
import subprocess
import time
from collections.abc import Callable

# This limit is above the 30 s of Beam's clients, so that their own errors are seen.
PATIENCE_SECONDS = 60


class Failure(Exception):
    """A request has failed, or its answer is wrong."""


FAILURES = (Failure, OSError, http.client.HTTPException, subprocess.TimeoutExpired)


def expect(is_right: bool, problem: str) -> None:
    if not is_right:
        raise Failure(problem)


def expect_rows(csv: str, expected: str, query: str) -> None:
    rows = " ".join(csv.split()[1:])
    expect(rows == expected, f"{query}: expected {expected!r}, got {rows!r}")


def eventually(check: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            check()
            return
        except FAILURES:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
