{{- /* Disruption budgets do not limit rollouts. This hook keeps a release from restarting its nodes while another datacenter is weak. */}}
{{- $here := include "beam.here" . | fromJson }}
{{- $pod := dict "root" . "here" $here "name" (print $here.name "-check") "component" "check" "client" "admin" -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "beam.metadata" $pod | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback,test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "beam.podMetadata" $pod | nindent 6 }}
    spec:
      {{- include "beam.pod" $pod | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{ include "beam.container" $pod | indent 10 | trim }}
          command: [bash, -c]
          args:
            - |
              until beam status --timeout 10 --output json | grep '"health": *"healthy"'; do
                  if ((SECONDS >= {{ int .Values.healthyTimeoutSeconds }})); then
                      beam status --timeout 10
                      echo "The cluster is not healthy, so nothing was changed. If this change is the repair, add --no-hooks."
                      exit 1
                  fi
                  sleep 2
              done
          resources: {{ toJson .Values.admin.resources }}
      {{- include "beam.volumes" $pod | nindent 6 }}
