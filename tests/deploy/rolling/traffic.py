"""Runs the requests of all clients side by side, and counts those that fail."""

import functools
import itertools
import threading
from collections.abc import Callable

from .checks import FAILURES, eventually, expect

# The pause between the requests of one client leaves two cores enough time for the nodes.
PAUSE_SECONDS = 0.25


class Traffic:
    """Threads that each repeat some kinds of requests."""

    def __init__(self) -> None:
        self.step = "starting"
        self.failures: list[str] = []
        self.turns: dict[str, int] = {}
        self.running: set[str] = set()
        self.threads: list[threading.Thread] = []
        self.stopping = threading.Event()

    def add(self, name: str, group: list[Callable[[int], None]]) -> None:
        kinds = {f"{name} {send.__name__}": send for send in group}
        self.turns |= dict.fromkeys(kinds, 0)
        self.threads.append(threading.Thread(target=self.repeat, args=[kinds], daemon=True))
        self.threads[-1].start()

    def repeat(self, kinds: dict[str, Callable[[int], None]]) -> None:
        for kind, send in itertools.cycle(kinds.items()):
            if self.stopping.wait(PAUSE_SECONDS):
                return
            self.running.add(kind)
            try:
                send(self.turns[kind])
            except FAILURES as error:
                self.failures.append(kind)
                # A kind that always fails would hide the others.
                if self.failures.count(kind) <= 3:
                    print(f"FAILED: {kind}, {self.step}: {error}", flush=True)
            self.turns[kind] += 1
            self.running.remove(kind)

    def await_turn(self) -> None:
        """Waits until a request of each kind has begun and ended."""
        self.await_turns(self.next_turns())

    def next_turns(self) -> dict[str, int]:
        """Returns the counts at which each kind has had a whole turn. A request that runs now has begun too early."""
        return {kind: turns + (2 if kind in self.running else 1) for kind, turns in self.turns.items()}

    def await_turns(self, goals: dict[str, int]) -> None:
        for kind, goal in goals.items():
            while (turns := self.turns[kind]) < goal:
                eventually(functools.partial(self.check_progress, kind, turns))

    def check_progress(self, kind: str, turns: int) -> None:
        expect(self.turns[kind] > turns, f"{kind} is stuck")

    def stop(self) -> None:
        self.stopping.set()
        for thread in self.threads:
            thread.join()
