{{- $here := include "beam.here" . | fromJson }}
{{- $workloads := list }}
{{- range $here.sets }}
  {{- if eq .component "view" }}
    {{- $workloads = append $workloads (dict "root" $ "here" $here "name" .name "component" "view") }}
  {{- end }}
{{- end }}
{{- if $here.hasGateways }}
  {{- $workloads = append $workloads (dict "root" $ "here" $here "name" (print $here.name "-gateway") "component" "gateway") }}
{{- end }}
{{- range $workloads }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "beam.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "beam.selector" . | nindent 6 }}
{{- end }}
{{- /* One budget spans the log nodes of all releases. Only one release has it, because a pod with two budgets cannot be evicted. */}}
{{- if $here.isFirst }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "beam.metadata" (dict "root" . "here" $here "name" (print $here.name "-quorum") "component" "log") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: beam
      app.kubernetes.io/component: log
      beam/cluster: {{ quote .Values.cluster }}
{{- end }}
