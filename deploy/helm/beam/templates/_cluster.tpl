{{/*
The layout of the cluster. Every release derives the same one from the same values, and so knows the nodes of all others.
Templates can only return text, so these return JSON.
*/}}

{{/*
All datacenters: name, kind, host, nodeSelector, `isRemote` if it may be in another Kubernetes cluster, and `sets`.
A set is a StatefulSet: name, component, roles, partition, isSpare, nodes.
*/}}
{{- define "beam.datacenters" -}}
{{- if not (hasKey .Values "spares") }}
  {{- fail "the values lack the defaults of this version of the chart. Use --reset-then-reuse-values instead of --reuse-values." }}
{{- end }}
{{- $datacenters := list }}
{{- $views := .Values.views }}
{{- range .Values.datacenters }}
  {{- $name := .name }}
  {{- $kind := .kind | default "full" }}
  {{- $host := .host | default (printf "{node}.%s.%s.svc.%s" $name $.Release.Namespace $.Values.clusterDomain) }}
  {{- $sets := list (dict "name" (print $name "-log") "component" "log" "roles" (list "log") "replicas" 1) }}
  {{- $spares := deepCopy $.Values.spares }}
  {{- range $role, $count := .spares }}
    {{- $_ := set $spares $role $count }}
  {{- end }}
  {{- if and $spares.log (ne $kind "readRegion") }}
    {{- $sets = append $sets (dict "name" (print $name "-spare-log") "component" "log" "roles" (list "log") "replicas" $spares.log "isSpare" true) }}
  {{- end }}
  {{- if ne $kind "witness" }}
    {{- $replicas := .replicas | default $views.replicas }}
    {{- range $index := until (int $views.partitions) }}
      {{- $set := dict "name" (printf "%s-view-%d" $name (add1 $index)) "component" "view" "roles" (list "view" "api") "replicas" $replicas }}
      {{- if gt (int $views.partitions) 1 }}
        {{- $_ := set $set "partition" (printf "%d/%d" (add1 $index) (int $views.partitions)) }}
      {{- end }}
      {{- $sets = append $sets $set }}
    {{- end }}
    {{- if $spares.views }}
      {{- $set := dict "name" (print $name "-spare-view") "component" "view" "roles" (list "view" "api") "replicas" $spares.views "isSpare" true }}
      {{- $sets = append $sets $set }}
    {{- end }}
  {{- end }}
  {{- range $set := $sets }}
    {{- $nodes := list }}
    {{- range $ordinal := until (int $set.replicas) }}
      {{- $nodes = append $nodes (printf "%s-%d" $set.name $ordinal) }}
    {{- end }}
    {{- $_ := set $set "nodes" $nodes }}
  {{- end }}
  {{- $place := dict "host" $host "isRemote" (not (empty .host)) "nodeSelector" (.nodeSelector | default dict) }}
  {{- $datacenters = append $datacenters (merge (dict "name" $name "kind" $kind "sets" $sets) $place) }}
{{- end }}
{{- toJson $datacenters }}
{{- end }}

{{/*
The datacenters that no nodeSelector keeps out of the zone and off the machines of `here`. Refuses them if both are in this Kubernetes cluster.
*/}}
{{- define "beam.neighbours" -}}
{{- $here := .here }}
{{- $neighbours := list }}
{{- range $other := include "beam.datacenters" .root | fromJsonArray }}
  {{- $isApart := false }}
  {{- range $label, $value := $here.nodeSelector }}
    {{- $isApart = or $isApart (and (hasKey $other.nodeSelector $label) (ne (get $other.nodeSelector $label) $value)) }}
  {{- end }}
  {{- $zone := get $here.nodeSelector "topology.kubernetes.io/zone" }}
  {{- $isApart = and $isApart (not (and $zone (eq $zone (get .nodeSelector "topology.kubernetes.io/zone")))) }}
  {{- if not (or $isApart (eq .name $here.name) $.root.Values.trial) }}
    {{- if not (or .isRemote $here.isRemote) }}
      {{- $remedy := "Give each its own zone, such as `nodeSelector: {topology.kubernetes.io/zone: us-east-1a}`" }}
      {{- fail (printf "the datacenters %s and %s could run in one zone, or on one machine. %s. To try Beam without that safety, set `trial: true`." $here.name .name $remedy) }}
    {{- end }}
    {{- $neighbours = append $neighbours .name }}
  {{- end }}
{{- end }}
{{- toJson $neighbours }}
{{- end }}

{{/* The datacenter of this release, with `isFirst`, `hasGateways`, `hasBackup` and `neighbours`. Refuses values that cannot work. */}}
{{- define "beam.here" -}}
{{- $name := .Values.datacenter | default .Release.Name }}
{{- $names := list }}
{{- $here := dict }}
{{- range $index, $datacenter := include "beam.datacenters" . | fromJsonArray }}
  {{- if has .name $names }}
    {{- fail (printf "`datacenters` has %s twice" .name) }}
  {{- end }}
  {{- $names = append $names .name }}
  {{- if eq .name $name }}
    {{- $here = set $datacenter "isFirst" (eq $index 0) }}
  {{- end }}
{{- end }}
{{- if not $names }}
  {{- fail "`datacenters` is empty. List all datacenters of the cluster, each such as: {name: va, nodeSelector: {topology.kubernetes.io/zone: us-east-1a}}" }}
{{- end }}
{{- if not $here }}
  {{- fail (printf "%s is not in `datacenters` (%s). Name the release after its datacenter, or set `datacenter`." $name (join ", " $names)) }}
{{- end }}
{{- if not .Values.image.repository }}
  {{- fail "`image.repository` is not set. No image is published: build deploy/Containerfile, and push it to a registry of yours." }}
{{- end }}
{{- range list "cluster" "zone" "datacenter" "node" }}
  {{- if hasKey $.Values.settings . }}
    {{- fail (printf "`settings` must not have `%s`. The chart lists the cluster's nodes itself, from `cluster` and `datacenters`." .) }}
  {{- end }}
{{- end }}
{{- if and .Values.certificates.trust.configMap .Values.certificates.trust.secret }}
  {{- fail "`certificates.trust` names a ConfigMap and a Secret. Put all authorities into one of them." }}
{{- end }}
{{- with .Values.certificates }}
  {{- if and .issuerRef (not (or .trust.configMap .trust.secret .trust.issuer)) }}
    {{- fail "The ca.crt of an issuer may be the root of a whole company. Name the authorities in `certificates.trust`, or set `certificates.trust.issuer` if it serves Beam alone." }}
  {{- end }}
{{- end }}
{{- with .Values.backup }}
  {{- if and (not .url) (or .restore .prune.keep) }}
    {{- fail "`backup.restore` and `backup.prune.keep` need `backup.url`" }}
  {{- end }}
  {{- $isInBucket := regexMatch "^(s3|gs|az)://" .url }}
  {{- $isInClaim := and .claim (hasPrefix "file:///backup/" .url) }}
  {{- if and .url (not (or $isInBucket $isInClaim)) }}
    {{- fail "`backup.url` must begin with s3://, gs:// or az://, or with file:///backup/ if `backup.claim` is set" }}
  {{- end }}
{{- end }}
{{- $_ := set $here "hasGateways" (and (ne $here.kind "witness") (gt (int .Values.gateway.replicas) 0)) }}
{{- $_ := set $here "hasBackup" (and (ne $here.kind "witness") (not (empty .Values.backup.url))) }}
{{- range include "beam.datacenters" . | fromJsonArray }}
  {{- /* Every release refuses the same values, so that none is upgraded alone. */}}
  {{- $neighbours := include "beam.neighbours" (dict "root" $ "here" .) | fromJsonArray }}
  {{- if eq .name $name }}
    {{- $_ := set $here "neighbours" $neighbours }}
  {{- end }}
{{- end }}
{{- toJson $here }}
{{- end }}

{{/* The part of topology.toml that `settings` gives: first the keys of the top level, then the tables. */}}
{{- define "beam.settings" -}}
{{- $defaults := dict "log" (dict "hold_gib" (div (mul .Values.log.storageGib 3) 4)) }}
{{- $settings := mergeOverwrite $defaults (deepCopy .Values.settings) }}
{{- range $key, $value := $settings }}
{{- if not (kindIs "map" $value) }}
{{ $key }} = {{ include "beam.toml" $value }}
{{- end }}
{{- end }}
{{- range $name, $table := $settings }}
{{- if kindIs "map" $table }}

[{{ $name }}]
{{- range $key, $value := $table }}
{{ $key }} = {{ include "beam.toml" $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A value as TOML. Helm's own toToml writes whole numbers as 512.0, which is no integer. */}}
{{- define "beam.toml" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- $parts = append $parts (printf "%s = %s" $key (include "beam.toml" $value)) }}
  {{- end }}
  {{- printf "{ %s }" (join ", " $parts) }}
{{- else if kindIs "slice" . }}
  {{- range . }}
    {{- $parts = append $parts (include "beam.toml" .) }}
  {{- end }}
  {{- printf "[%s]" (join ", " $parts) }}
{{- else }}
  {{- toJson . }}
{{- end }}
{{- end }}
