"""Runs a database until the process that wants it has ended, however it ends, and then deletes its temporary directory.

    python _supervisor.py PARENT_PID TEMPORARY_DIRECTORY_OR_EMPTY PROGRAM ARGUMENT...

The parent is polled. The kernel's signal for a parent's death would come when the starting *thread* ends, and a pipe would stay
open in the parent's forked children.
"""

import ctypes
import os
import shutil
import signal
import subprocess
import sys
import time

_POLL_SECONDS = 0.05
# A database that takes longer to stop is killed, which loses nothing.
_STOP_SECONDS = 10
_PR_SET_PDEATHSIG = 1


def _supervise(parent: int, command: list[str]) -> int:
    stop_signals: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _frame: stop_signals.append(number))
    # This process has a single thread.
    database = subprocess.Popen(command, preexec_fn=_end_with_supervisor)  # noqa: PLW1509
    while database.poll() is None and os.getppid() == parent and not stop_signals:
        time.sleep(_POLL_SECONDS)

    database.terminate()
    try:
        return database.wait(_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        database.kill()
        return database.wait()


def _end_with_supervisor() -> None:
    if sys.platform == "linux":
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)


def _main(parent: str, temporary: str, *command: str) -> None:
    try:
        status = _supervise(int(parent), list(command))
    except OSError as error:
        sys.exit(f"error: cannot run {command[0]}: {error.strerror}")
    finally:
        if temporary:
            shutil.rmtree(temporary, ignore_errors=True)
    sys.exit(status if status >= 0 else 128 - status)


if __name__ == "__main__":
    _main(*sys.argv[1:])
