"""The life of a database that `serve` starts."""

import contextlib
import io
import os
import signal
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import beam_rdf
from harness import BEAM, database, eventually

# The forked child outlives its parent, and has all of its file descriptors.
PARENT = """
import os, sys, beam_rdf
db = beam_rdf.serve(program=sys.argv[1])
if os.fork():
    print(db.directory, flush=True)
sys.stdin.read()
"""


def processes_in(directory: Path) -> list[Path]:
    def is_there(link: Path) -> bool:
        try:
            return os.readlink(link).startswith(str(directory))
        except OSError:
            return False

    return [process for process in Path("/proc").glob("[0-9]*") if is_there(process / "cwd")]


class Serve(unittest.TestCase):
    def test_a_directory_keeps_its_data(self) -> None:
        with tempfile.TemporaryDirectory() as parent, mock.patch.dict(os.environ, {"BEAM_TOKENS": "missing.json"}):
            directory = Path(parent, "new", "my database")
            # The thread that has started the database ends before it.
            with ThreadPoolExecutor(1) as thread:
                started = thread.submit(beam_rdf.serve, directory, program=BEAM)
            with started.result() as db:
                db.update("INSERT DATA { <urn:a> <urn:b> 1 }")
                self.assertNotEqual(db.url, database().url)
                self.assertRaisesRegex(
                    beam_rdf.StartError, "exit code 1:\n.*runs already", beam_rdf.serve, directory, program=BEAM
                )
            self.assertEqual(processes_in(directory), [])
            self.assertRaisesRegex(beam_rdf.UnavailableError, "stopped", db.query, "ASK {}")

            with beam_rdf.serve(str(directory), program=BEAM) as db:
                self.assertEqual(db.query("SELECT ?o { ?s ?p ?o }").scalar(), 1)

    def test_the_first_example_of_the_manual(self) -> None:
        page = (Path(__file__).parents[3] / "docs/applications/python.md").read_text()
        example = page.split("```python\n")[1].split("```")[0]
        with (
            mock.patch("beam_rdf._program.program", return_value=BEAM),
            contextlib.redirect_stdout(io.StringIO()) as output,
        ):
            exec(example, {})  # noqa: S102
        self.assertEqual(output.getvalue(), "Ada 1915\nAlan 2012\n1863.5\n")

    def test_it_ends_with_a_parent_that_is_killed(self) -> None:
        with subprocess.Popen(
            [sys.executable, "-c", PARENT, BEAM], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as parent:
            assert parent.stdout is not None
            directory = Path(parent.stdout.readline().decode().strip())
            self.assertEqual(len(processes_in(directory)), 2)
            parent.send_signal(signal.SIGKILL)
            eventually("the database has ended", lambda: not processes_in(directory) and not directory.exists())

    def test_a_failed_start_says_why_and_leaves_nothing(self) -> None:
        with tempfile.TemporaryDirectory() as temporary, mock.patch.object(tempfile, "tempdir", temporary):
            self.assertRaisesRegex(beam_rdf.StartError, "--wrong", beam_rdf.serve, program=BEAM, options=["--wrong"])
            self.assertRaisesRegex(beam_rdf.StartError, "cannot run .*missing", beam_rdf.serve, program="missing")
            self.assertRaisesRegex(beam_rdf.StartError, "not ready", beam_rdf.serve, program=BEAM, start_timeout=0)
            self.assertRaisesRegex(beam_rdf.StartError, "exists", beam_rdf.serve, __file__, program=BEAM)
            self.assertEqual(os.listdir(temporary), [])
