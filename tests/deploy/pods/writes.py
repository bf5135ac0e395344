"""Clients that write and read through gateways, and never repeat a request."""

import http.client
import itertools
import threading
import time
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass

from story import Failure, expect

# The pause between the requests of one client leaves two cores enough time for the nodes.
PAUSE_SECONDS = 0.3
# This limit is above the 30 s of a gateway, so that its own errors are seen.
TIMEOUT_SECONDS = 60


@dataclass
class Gateways:
    """`pick` returns the address and port of one gateway, as a load balancer would. `host` is the name that clients use."""

    name: str
    host: str
    pick: Callable[[], tuple[str, int]]
    token: str

    def sparql(self, kind: str, text: str) -> str:
        address, port = self.pick()
        headers = {
            "Host": self.host,
            "Authorization": f"Bearer {self.token}",
            "Accept": "text/csv" if kind == "query" else "*/*",
            "Content-Type": "application/x-www-form-urlencoded",
        }
        connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT_SECONDS)
        try:
            connection.request("POST", "/sparql", urllib.parse.urlencode({kind: text}), headers)
            response = connection.getresponse()
            body = response.read().decode()
        finally:
            connection.close()
        expect(response.status < 300, f"{self.name} at {address}: {text}: {response.status} {body}")
        return body

    def count(self, pattern: str) -> int:
        return int(self.sparql("query", f"SELECT (COUNT(*) AS ?n) {{ {pattern} }}").split()[1])


class Writes:
    """One client for each datacenter. Each adds a fact, checks that it reads all its facts, and goes on until `finish`."""

    def __init__(self, datacenters: list[Gateways]) -> None:
        self.acknowledged = {gateways.name: 0 for gateways in datacenters}
        self.failures: list[str] = []
        self.slowest = (0.0, "")
        self.is_finished = threading.Event()
        self.clients = [threading.Thread(target=self.write, args=[gateways], daemon=True) for gateways in datacenters]
        for client in self.clients:
            client.start()

    def write(self, gateways: Gateways) -> None:
        name = gateways.name
        for number in itertools.count(1):
            try:
                began = time.monotonic()
                gateways.sparql("update", f"INSERT DATA {{ <urn:{name}> <urn:wrote> {number} }}")
                self.slowest = max(self.slowest, (time.monotonic() - began, f"in {name} at {time.strftime('%H:%M:%S')}"))
                self.acknowledged[name] += 1
                found = gateways.count(f"<urn:{name}> <urn:wrote> ?number")
                expect(found >= self.acknowledged[name], f"{name} reads {found} of {self.acknowledged[name]} writes")
            except (Failure, OSError, http.client.HTTPException) as failure:
                self.failures.append(f"{time.strftime('%H:%M:%S')} {name}: {failure!r}")
            if self.is_finished.wait(PAUSE_SECONDS):
                return

    def finish(self) -> int:
        """Checks that no request has failed, and returns the number of writes."""
        self.is_finished.set()
        for client in self.clients:
            client.join()
        total = sum(self.acknowledged.values())
        seconds, place = self.slowest
        print(f"{total} writes, {len(self.failures)} failed requests; the slowest write took {seconds:.1f} s, {place}")
        expect(not self.failures, "\n".join(self.failures[:20]))
        expect(all(self.acknowledged.values()), f"a client has written nothing: {self.acknowledged}")
        return total
