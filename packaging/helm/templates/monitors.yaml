{{- /* The alert rules need a job for each kind of process, whose name ends in torc-KIND, and the label "deployment". */ -}}
{{- if .Values.podMonitor.enabled }}
{{- range $kind := list "server" "sentinel" "proxy" }}
{{- $labels := include "torc.labels" (dict "root" $ "kind" $kind) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $.Release.Name }}-torc-{{ $kind }}
  labels: {{ merge (fromYaml $labels) $.Values.podMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
  - port: metrics
    interval: 15s
    relabelings:
    - {action: replace, targetLabel: deployment, replacement: {{ quote $.Release.Name }}}
    - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
