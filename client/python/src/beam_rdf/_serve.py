"""A database on this machine, for tests and notebooks."""

import atexit
import contextlib
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from importlib.metadata import PackageNotFoundError
from pathlib import Path

from . import _program
from ._client import Client
from ._errors import StartError
from ._failover import Gateways, checked_session

_POLL_SECONDS = 0.02
# Only the end of the output says why a start has failed.
_QUOTED_CHARACTERS = 2000
# A database on this machine that refuses connections has ended, and nothing restarts it.
_RETRY_SECONDS = 5.0
# `beam serve` sends this to NOTIFY_SOCKET, as it reports to systemd, once it has loaded its files.
_URL_NOTICE = "X_BEAM_URL="
_OPTIONS = ["--listen", "127.0.0.1:0", "--drain-delay", "0", "--drain-timeout", "2s"]


def serve(
    directory: str | os.PathLike[str] | None = None,
    *,
    options: Sequence[str] = (),
    program: str | os.PathLike[str] | None = None,
    start_timeout: float = 120.0,
    session: bool = False,
) -> Server:
    """Starts `beam serve` on free ports of loopback, and returns a client for it once it answers.

    The database is kept in `directory`, which is created if it is missing. Without one, it is temporary. It runs until `close`, the
    end of a `with` block, or the end of this process. `options` are further arguments of `beam serve`, such as `["--timeout", "5m"]`,
    and `program` is another program than that of this package. `session` is that of `connect`.

    Raises StartError with the program's own message if the database does not start within `start_timeout` seconds.
    """
    if isinstance(options, str):
        raise TypeError("`options` is a list of arguments, such as ['--timeout', '5m']")
    checked_session(session)
    try:
        process = _Process([_find(program), "serve", *_OPTIONS, *options], directory)
    except (OSError, PackageNotFoundError) as error:
        raise StartError(f"cannot start Beam: {error}") from error

    try:
        return Server(process, process.await_url(start_timeout), session)
    except BaseException:
        process.stop()
        raise


def _find(program: str | os.PathLike[str] | None) -> str:
    if program is None:
        return str(_program.program())
    # The database runs in another directory.
    return os.path.abspath(shutil.which(program) or program)


class Server(Client):
    """A client of a database that `serve` has started. Closing it stops the database."""

    def __init__(self, process: _Process, url: str, session: bool = False) -> None:
        super().__init__(Gateways([url], None, None, _RETRY_SECONDS, session), "default", None)
        self.url = url
        """The URL of the gateway and its web page, for `connect` and for other programs."""
        self.directory = process.directory
        """Where the database is. Commands such as `beam status` work there."""
        self._process = process

    def output(self) -> str:
        """Returns what the running database has printed so far."""
        return self._process.output()

    def close(self) -> None:
        """Stops the database, and deletes it if it is temporary. In a forked child, it only closes the child's connections."""
        super().close()
        self._gateways.is_stopped = True
        self._process.stop()


class _Process:
    """`beam serve` below its supervisor."""

    def __init__(self, command: list[str], directory: str | os.PathLike[str] | None) -> None:
        self.directory = (
            Path(tempfile.mkdtemp(prefix="beam-") if directory is None else directory).expanduser().resolve()
        )
        self.directory.mkdir(parents=True, exist_ok=True)
        self._temporary = str(self.directory) if directory is None else ""
        self._owner = os.getpid()
        self._output = tempfile.TemporaryFile()  # noqa: SIM115
        self._socket_directory = tempfile.TemporaryDirectory(prefix="beam-")
        self._notices = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._notices.bind(os.path.join(self._socket_directory.name, "notify"))
        self._notices.settimeout(_POLL_SECONDS)
        # Variables such as BEAM_TOPOLOGY and BEAM_RESTORE_FROM are meant for another database.
        variables = {name: value for name, value in os.environ.items() if not name.startswith("BEAM_")}

        supervisor = [sys.executable, "-I", "-S", str(Path(__file__).with_name("_supervisor.py"))]
        self._supervisor = subprocess.Popen(
            [*supervisor, str(self._owner), self._temporary, *command],
            cwd=self.directory,
            env=variables | {"NOTIFY_SOCKET": self._notices.getsockname()},
            stdin=subprocess.DEVNULL,
            stdout=self._output,
            stderr=self._output,
            # Ctrl-C in a notebook or a REPL interrupts a statement, and must not stop the database.
            start_new_session=True,
        )
        atexit.register(self.stop)

    def await_url(self, seconds: float) -> str:
        deadline = time.monotonic() + seconds
        while True:
            with contextlib.suppress(TimeoutError):
                notice = self._notices.recv(4096).decode().strip()
                if notice.startswith(_URL_NOTICE):
                    self._stop_listening()
                    return notice.removeprefix(_URL_NOTICE)
            status = self._supervisor.poll()
            if status is not None or time.monotonic() > deadline:
                output = self.output()
                what = f"is not ready after {seconds:g} s" if status is None else f"has ended with exit code {status}"
                raise StartError(
                    f"`beam serve` in {self.directory} {what}:\n{output[-_QUOTED_CHARACTERS:]}".rstrip(":\n")
                )

    def _stop_listening(self) -> None:
        self._notices.close()
        self._socket_directory.cleanup()

    def output(self) -> str:
        # The database writes at the offset of this file, which a plain read would move.
        descriptor = self._output.fileno()
        return os.pread(descriptor, os.fstat(descriptor).st_size, 0).decode(errors="replace")

    def stop(self) -> None:
        if os.getpid() != self._owner:
            return
        atexit.unregister(self.stop)
        self._supervisor.terminate()
        self._supervisor.wait()
        self._output.close()
        self._stop_listening()
        # A supervisor that was stopped before it had started has deleted nothing.
        if self._temporary:
            shutil.rmtree(self._temporary, ignore_errors=True)
