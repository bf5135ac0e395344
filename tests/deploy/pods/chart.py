"""Follows docs/deploy/kubernetes.md, and restarts every pod at a new address while clients write.

Helm, the API server, the controllers and DNS are real, and so the order and the pace of a rollout are. kubelet.py
stands in for the rest. Start this story with tests/deploy/kubernetes.sh, which isolates it.
"""

import dataclasses
import json
import shutil
import time
from functools import partial
from pathlib import Path

import containers
import disruptions
import issuer
from control_plane import DNS_SECONDS, ControlPlane
from installation import (
    NAMESPACE,
    admin,
    await_gateways,
    await_health,
    follow,
    helm,
    kubectl,
)
from kubelet import Kubelet
from story import (
    DATACENTERS,
    REPOSITORY,
    chapter,
    eventually,
    expect,
    refuses,
    run,
    tell,
)
from writes import Gateways, Writes

# The manual's values, and these.
MORE_VALUES = """
gateway: {replicas: 1}
backup: {url: "file:///backup/db", claim: backups, keySecret: bucket, prune: {keep: 35d}}
"""


def story(beam: Path) -> None:
    containers.prepare(beam)
    shutil.copytree(REPOSITORY / "deploy/helm/beam", "chart")
    chapter("Start Kubernetes")
    api = ControlPlane()
    kubelet = Kubelet(api, NAMESPACE)

    install(kubelet)
    check_values()
    gateways = await_gateways(kubelet)
    check_keys(kubelet)

    writes, guard = Writes(gateways), disruptions.Guard(kubelet)
    change_secrets(kubelet, gateways[0])
    disruptions.check(kubelet)
    restart_all(kubelet)
    guard.finish()
    written = writes.finish()
    for datacenter in gateways:
        expect(datacenter.count("?client <urn:wrote> ?number") == written, f"{datacenter.name} lacks writes")
    admin(kubelet, "verify")

    check_backup(kubelet)
    lose_a_datacenter(kubelet, gateways, written)
    restore(kubelet, written + 1)
    expect(not kubelet.faults, "\n".join(kubelet.faults))
    print("The chart works, and no write has failed.")


def install(kubelet: Kubelet) -> None:
    follow("1. Describe the cluster")
    with open("values.yaml", "a") as values:
        values.write(MORE_VALUES)
    kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
    run("beam", "backup", "key", "bucket.key")
    kubectl("create", "secret", "generic", "bucket", "--from-file", "bucket.key")

    follow("2. Install the datacenters")
    follow("3. Make certificates")
    follow("4. Make a token")
    follow("5. Wait for the cluster")
    await_health(kubelet)


def check_values() -> None:
    chapter("Wrong values are refused, and the API server accepts the options that this story does not run")
    refuses("fr is not in `datacenters` (va, or, ie)", *helm("template", "fr"))
    refuses("`image.repository` is not set", *helm("template", "va", "--set", "image.repository="))
    refuses("replica", *helm("template", "va", "--set", "views.replica=3"))
    refuses("`backup.url` must begin with", *helm("template", "va", "--set", "backup.url=/tmp/lost"))
    refuses("`settings` must not have `zone`", *helm("template", "va", "--set", "settings.zone=beam.test"))

    one_zone = [{"topology.kubernetes.io/zone": "a", "pool": pool} for pool in "12"]
    overlapping: list[list[dict[str, str]]] = [[{}, {}], [{"zone": "a"}, {"zone": "a", "disk": "ssd"}], [{"zone": "a"}, {"rack": "b"}]]
    for selectors in [*overlapping, one_zone]:
        together = json.dumps([{"name": dc, "nodeSelector": selector} for dc, selector in zip(["va", "or"], selectors)])
        refuses("va and or could run in one zone", *helm("template", "va", "--set-json", f"datacenters={together}"))
        run(*helm("template", "va", "--set-json", f"datacenters={together}", "--set", "trial=true"))

    options = {
        "datacenters": [
            {"name": "fr", "host": "{node}.fr.example.org", "replicas": 3},
            {"name": "de", "nodeSelector": {"zone": "a"}},
            {"name": "ch", "nodeSelector": {"zone": "b"}, "kind": "witness"},
            {"name": "au", "nodeSelector": {"zone": "c"}, "kind": "readRegion", "replicas": 1},
        ],
        "spares": {"log": 1, "views": 1},
        "views": {"partitions": 2, "storageClass": "fast"},
        "nodes": {"services": {"enabled": True, "annotations": {"example.org/name": "{node}.fr.example.org"}}},
        "gateway": {"tlsSecret": "https", "args": ["--timeout", 60]},
        "backup": {"url": "s3://backups/db", "credentialsSecret": "s3", "restore": True},
        "settings": {"verdicts": {"window": 2_000_000}, "link": [{"between": ["fr", "de"], "round_trip_ms": 9}]},
    }
    Path("options.json").write_text(json.dumps(options))
    budgets: dict[str, int] = {}
    for release in ["au", "ch", "de", "fr"]:
        Path("rendered.yaml").write_text(run(*helm("template", release, "--values", "options.json")))
        applied = json.loads(kubectl("apply", "--dry-run=server", "--filename", "rendered.yaml", "--output", "json"))
        [topology] = [item for item in applied["items"] if item["kind"] == "ConfigMap"]
        Path("options.toml").write_text(topology["data"]["topology.toml"])
        run("beam", "topology", "check", "options.toml")
        of_log = [it for it in applied["items"] if it["metadata"]["labels"]["app.kubernetes.io/component"] == "log"]
        budgets |= {it["metadata"]["name"]: it["spec"]["minAvailable"] for it in of_log if "minAvailable" in it["spec"]}
    # Neither the voter in another Kubernetes cluster nor the learner of a read region counts for the budget of the quorum.
    expect(budgets == {"au-log": 0, "beam-quorum": 3, "fr-log": 1}, f"the budgets of the log nodes are {budgets}")


def check_keys(kubelet: Kubelet) -> None:
    chapter("Each pod has only the keys of its workload")
    for prefix, keys in [("va-log-", "va-log-0.key"), ("va-gateway-", "gateway.key")]:
        [container] = kubelet.running(prefix).values()
        found = container.execute("sh", "-c", "cd /etc/beam/certs && echo *.key").strip()
        expect(found == keys, f"{prefix} has {found}")


def change_secrets(kubelet: Kubelet, gateways: Gateways) -> None:
    chapter("A new token takes effect without a restart")
    token = run("beam", "token", "create", "later").strip()
    Path("tokens.yaml").write_text(
        kubectl("create", "secret", "generic", "beam-tokens", "--from-file=tokens.json", "--dry-run=client", "--output=yaml")
    )
    kubectl("replace", "--filename", "tokens.yaml")
    eventually(lambda: dataclasses.replace(gateways, token=token).count("?s ?p ?o"))

    run("beam", "cert", "renew", "va-log-0")
    follow("Renew certificates")
    renewed = Path("certs/va-log-0.pem").read_text()
    log = kubelet.containers["va-log-0"]
    eventually(lambda: expect(log.execute("cat", "/etc/beam/certs/va-log-0.pem") == renewed, "the old certificate stays"))


def restart_all(kubelet: Kubelet) -> None:
    before = kubelet.running("")
    values = Path("values.yaml")
    values.write_text(values.read_text().replace("tag: ", "tag: next-"))
    follow("Upgrade")
    await_health(kubelet)

    def check() -> None:
        stayed = [it for it in before.values() if it.process.poll() is None]
        expect(not stayed, f"these were not restarted: {[str(it.log) for it in stayed]}")

    eventually(check)
    print(f"{len(before)} pods have new addresses")


def check_backup(kubelet: Kubelet) -> None:
    chapter("The backup has the data, and can be pruned")
    eventually(lambda: admin(kubelet, "backup", "drill"))
    kubectl("create", "job", "prune", "--from", "cronjob/va-prune")
    kubectl("wait", "job/prune", "--for", "condition=complete", "--timeout", "2m")


def lose_a_datacenter(kubelet: Kubelet, gateways: list[Gateways], written: int) -> None:
    chapter("Without a datacenter, writes go on, and upgrades are refused")
    run("helm", "uninstall", "ie", "--namespace", NAMESPACE)
    eventually(lambda: expect(not kubelet.running("ie-"), "pods of datacenter ie still run"))
    gateways[0].sparql("update", "INSERT DATA { <urn:meanwhile> <urn:wrote> 1 }")

    before = kubelet.running("va-")
    refuses("va-check", *helm("upgrade", "va", "--set", "image.tag=refused,healthyTimeoutSeconds=1"))
    expect("refused" not in kubectl("get", "statefulsets", "--output", "json"), "a refused upgrade has changed the nodes")
    expect(kubelet.running("va-") == before, "a refused upgrade has restarted pods")

    chapter("Its volumes have stayed, and it returns with Secrets like those of cert-manager")
    expect("data-ie-log-0" in kubectl("get", "persistentvolumeclaims"), "the claim of ie-log-0 is gone")
    kubectl("delete", "secret", "ie-certs")
    issuer.define_certificates(kubelet.api, NAMESPACE)
    run(*helm("install", "ie", "--set", "certificates.issuerRef.name=beam,certificates.trust.issuer=true,certificates.trustDomain=example.org"))
    issuer.issue_certificates(kubelet.api, NAMESPACE, "certs/ca", "certs/ca.pem")
    await_health(kubelet)
    found = eventually(lambda: gateways[2].count("?client <urn:wrote> ?number"))
    expect(found == written + 1, f"datacenter ie has {found} of {written + 1} writes")


def restore(kubelet: Kubelet, written: int) -> None:
    chapter("All volumes are lost. A cluster with a witness, two partitions and HTTPS restores the backup")
    admin(kubelet, "update", "--archived", "INSERT DATA { <urn:last> <urn:wrote> 1 }")
    # DNS may still remember that the Service of ie was gone, and a node notices an uninstall only if it has found that name.
    time.sleep(DNS_SECONDS + 5)
    run("helm", "uninstall", *DATACENTERS, "--namespace", NAMESPACE)
    expect("beam-quorum" in kubectl("get", "poddisruptionbudgets"), "the budget of the quorum has gone with its release")
    eventually(lambda: expect(not kubelet.running(""), f"these pods still run: {sorted(kubelet.running(''))}"))
    kubectl("delete", "secret", "va-certs", "or-certs")
    for directory in [*Path("volumes/claims").glob("data-*"), Path("certs")]:
        shutil.rmtree(directory)

    run(
        *["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"],
        *["-subj", "/CN=beam", "-addext", "subjectAltName=DNS:beam.test", "-keyout", "https.key", "-out", "https.pem"],
    )
    kubectl("create", "secret", "tls", "https", "--cert", "https.pem", "--key", "https.key")
    changes = "backup.restore=true,datacenters[2].kind=witness,views.partitions=2,gateway.tlsSecret=https"
    for dc in DATACENTERS:
        run(*helm("install", dc, "--set", changes))
    follow("3. Make certificates")
    await_health(kubelet)
    eventually(partial(kubelet.endpoint, "va-gateway"))
    answer = admin(kubelet, "query", "--output", "csv", "SELECT (COUNT(*) AS ?n) { ?client <urn:wrote> ?number }")
    expect(answer.split()[1] == str(written + 1), f"the restored cluster has {answer.split()[1]} of {written + 1} writes")


if __name__ == "__main__":
    tell(story)
