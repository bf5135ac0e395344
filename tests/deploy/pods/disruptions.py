"""Evictions and rollouts, also while a pod is missing. None may cost the quorum, or both replicas of a partition."""

import json
import threading
import time
from functools import partial

from installation import await_health, kubectl
from kubelet import Kubelet
from story import DATACENTERS, chapter, eventually, expect

EVICTED, REFUSED = 200, 429
# A node that had its turn would stop within two seconds, and a budget follows its pods within one.
WATCHED_SECONDS = 8


class Guard:
    """Watches the processes. While it does, each group must have so many of them, and none may stop soon after another began."""

    def __init__(self, kubelet: Kubelet) -> None:
        self.kubelet = kubelet
        self.least = {tuple(f"{dc}-log-" for dc in DATACENTERS): 2} | {(f"{dc}-view-1-",): 1 for dc in DATACENTERS}
        self.faults: set[str] = set()
        self.is_finished = threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def watch(self) -> None:
        settle_seconds = int(kubectl("get", "statefulset", "va-log", "--output", "jsonpath={.spec.minReadySeconds}"))
        # The processes that run already count as old.
        began = {it.process.pid: 0.0 for it in self.kubelet.running("").values()}
        while not self.is_finished.wait(0.05):
            now = time.monotonic()
            for prefixes, least in self.least.items():
                running = [it for prefix in prefixes for it in self.kubelet.running(prefix).values()]
                settled = [it for it in running if now - began.setdefault(it.process.pid, now) >= settle_seconds]
                if len(settled) < least:
                    self.faults.add(f"of {prefixes}, only {[it.log.name for it in settled]} had run for {settle_seconds} s")

    def finish(self) -> None:
        self.is_finished.set()
        self.thread.join()
        expect(not self.faults, "\n".join(self.faults))


def evict(kubelet: Kubelet, pod: str, options: str = "") -> int:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    return kubelet.api.status_of("POST", f"{kubelet.path}/pods/{pod}/eviction{options}", eviction)


def expect_eviction(kubelet: Kubelet, pod: str, options: str = "") -> None:
    status = evict(kubelet, pod, options)
    expect(status == EVICTED, f"the eviction of {pod} got {status}")


def forbid_new_pods() -> None:
    kubectl("create", "quota", "none", "--hard", "pods=0")
    kubectl("wait", "quota/none", "--for", "jsonpath={.status.hard.pods}=0")


def check(kubelet: Kubelet, spares: tuple[str, ...] = ()) -> None:
    chapter("While a voter and a view are missing, drains evict none that stands in for them")
    missing, needed = ["ie-log-0", "va-view-1-0"], ["or-log-0", "va-log-0", "va-view-1-1"]
    forbid_new_pods()
    for pod in missing:
        eventually(partial(expect_eviction, kubelet, pod))
    # The pods are terminating at first, and then gone.
    eventually(partial(expect_refusals, kubelet, [*needed, *spares], missing))
    until = time.monotonic() + WATCHED_SECONDS
    while time.monotonic() < until:
        expect_refusals(kubelet, [*needed, *spares], missing)
    expect_eviction(kubelet, "or-view-1-0", "?dryRun=All")

    chapter("While they are pending, a rollout of all releases at once waits for them, too")
    kubelet.unschedulable = missing
    kubectl("delete", "quota", "none")
    # After a failure, the controller tries again only after a growing pause, or after a change.
    kubectl("annotate", "statefulsets", "--all", "retried=true")
    eventually(partial(kubectl, "get", "pods", *missing))
    before = kubelet.running("")
    kubectl("rollout", "restart", "statefulset")
    eventually(lambda: expect(set(needed) <= terminating(), f"the rollout has deleted only {terminating()}"))
    time.sleep(WATCHED_SECONDS)
    expect(all(before[pod].process.poll() is None for pod in needed), "a node has stopped out of turn")
    expect("no quorum: ie-log-0 " in before["or-log-0"].log.read_text(), "or-log-0 does not say why it waits")

    metrics = ["python3", "-c", "import urllib.request as web; print(web.urlopen('http://127.0.0.1:7090/metrics').read())"]
    expect("beam_node_waits_for_turn{" in before["or-log-0"].execute(*metrics), "no metric says that or-log-0 waits")

    chapter("When they return, the rollout ends")
    kubelet.unschedulable = []
    for name in kubectl("get", "statefulsets", "--output", "name").split():
        kubectl("rollout", "status", name, "--timeout", "10m")
    expect(all(before[pod].process.poll() is not None for pod in needed), "a node was not restarted")
    await_health(kubelet)


def expect_refusals(kubelet: Kubelet, pods: list[str], missing: list[str]) -> None:
    for pod in pods:
        status = evict(kubelet, pod)
        if status != REFUSED:
            raise SystemExit(f"FAILED: the eviction of {pod} got {status}")
    present = {pod["metadata"]["name"] for pod in kubelet.pods.values()}
    expect(present.isdisjoint(missing), f"some of {missing} still exist")


def terminating() -> set[str]:
    pods = json.loads(kubectl("get", "pods", "--output", "json"))["items"]
    return {pod["metadata"]["name"] for pod in pods if "deletionTimestamp" in pod["metadata"]}
