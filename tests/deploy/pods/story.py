"""What the stories of the chart and of Compose share: checks, waiting, and the commands of the manual."""

import re
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
DATACENTERS = ["va", "or", "ie"]
PATIENCE_SECONDS = 240


class Failure(Exception):
    """A check has failed."""


def expect(is_right: bool, problem: str) -> None:
    if not is_right:
        raise Failure(problem)


def eventually[Result](check: Callable[[], Result]) -> Result:
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        try:
            return check()
        except (Failure, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(2)


def run(*command: str) -> str:
    """Returns the stdout of a command that must succeed."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout


def refuses(words: str, *command: str) -> None:
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    output = done.stdout + done.stderr
    expect(done.returncode != 0 and words in output, f"{' '.join(command)}: expected {words!r} in a refusal: {output}")


def snippet(page: str, heading: str) -> str:
    """Returns the first fenced code below a heading of a page in docs/."""
    text = (REPOSITORY / "docs" / page).read_text()
    found = re.search(rf"^#+ {re.escape(heading)}\n.*?^```sh\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    if not found:
        raise Failure(f"docs/{page} has no code below {heading}")
    return found[1]


def tell(story: Callable[[Path], None]) -> None:
    """Runs a story with the program that the command line names."""
    Path("logs").mkdir()
    try:
        story(Path(sys.argv[1]))
    except Failure as failure:
        sys.exit(f"FAILED: {failure}")


def chapter(title: str) -> None:
    print(time.strftime("%H:%M:%S"), title)
