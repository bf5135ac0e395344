"""Stands in for cert-manager: OpenSSL signs what each Certificate asks for, with the authority in certs/."""

import base64
from pathlib import Path

from control_plane import ControlPlane
from story import eventually, run

USAGES = {"server auth": "serverAuth", "client auth": "clientAuth"}


def certificates_path(namespace: str) -> str:
    return f"/apis/cert-manager.io/v1/namespaces/{namespace}/certificates"


def define_certificates(api: ControlPlane, namespace: str) -> None:
    """Lets the API server store Certificates. This definition checks none of their fields."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "cert-manager.io",
        "scope": "Namespaced",
        "names": {"kind": "Certificate", "plural": "certificates"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    definition = {"metadata": {"name": "certificates.cert-manager.io"}, "spec": spec}
    api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition)
    eventually(lambda: api.call("GET", certificates_path(namespace)))


def issue_certificates(api: ControlPlane, namespace: str) -> None:
    for certificate in api.by_name(certificates_path(namespace)).values():
        spec = certificate["spec"]
        uris = ",".join(f"URI:{uri}" for uri in spec["uris"])
        usages = ",".join(USAGES[usage] for usage in spec["usages"] if usage != "digital signature")
        run(
            *["openssl", "req", "-x509", "-CA", "certs/ca.pem", "-CAkey", "certs/ca.key", "-days", "90"],
            *["-newkey", "ec", "-pkeyopt", f"ec_paramgen_curve:P-{spec['privateKey']['size']}", "-nodes"],
            *["-subj", f"/CN={spec['commonName']}", "-addext", "basicConstraints=critical,CA:FALSE"],
            *["-addext", f"subjectAltName={uris}", "-addext", f"extendedKeyUsage={usages}"],
            *["-keyout", "tls.key", "-out", "tls.crt"],
        )
        files = {"tls.crt": "tls.crt", "tls.key": "tls.key", "ca.crt": "certs/ca.pem"}
        data = {key: base64.b64encode(Path(file).read_bytes()).decode() for key, file in files.items()}
        api.call("POST", f"/api/v1/namespaces/{namespace}/secrets", {"metadata": {"name": spec["secretName"]}, "data": data})
