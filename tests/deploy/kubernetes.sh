#!/usr/bin/env bash
# Installs deploy/helm/beam into a real control plane of Kubernetes, and runs its pods as processes of $BEAM: see pods/chart.py.
# shellcheck source=pods/lib.sh
source "$(dirname "$0")/pods/lib.sh"
needs openssl
from_conda kube-apiserver kubernetes-server 1.34.3
from_conda kubectl kubernetes-client 1.34.3
from_conda helm kubernetes-helm 4.2.0
from_conda etcd etcd 3.4.16
from_conda coredns coredns 1.8.4
isolated chart.py
