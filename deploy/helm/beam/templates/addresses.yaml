{{- $here := include "beam.here" . | fromJson -}}
apiVersion: v1
kind: Service
metadata:
  {{- include "beam.metadata" (dict "root" . "here" $here "name" $here.name "component" "addresses") | nindent 2 }}
spec:
  clusterIP: None
  {{- /* A node becomes ready only after the others have found it. */}}
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: beam
    app.kubernetes.io/instance: {{ quote .Release.Name }}
    beam/node: "true"
  ports:
    - {name: beam, port: 7100, protocol: UDP}
    - {name: metrics, port: 7090}
{{- if .Values.nodes.services.enabled }}
{{- range $set := $here.sets }}
{{- range $node := .nodes }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "beam.metadata" (dict "root" $ "here" $here "name" $node "component" "addresses") | nindent 2 }}
  annotations: {{ toJson $.Values.nodes.services.annotations | replace "{node}" $node }}
spec:
  type: {{ $.Values.nodes.services.type }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $node }}
  ports:
    - {name: beam, port: 7100, protocol: UDP}
{{- end }}
{{- end }}
{{- end }}
