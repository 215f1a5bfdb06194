{{- /* The alert rules need a job for each kind of process, whose name ends in torc-KIND, and the label "deployment". */ -}}
{{- if .Values.podMonitor.enabled }}
{{- $name := include "torc.name" (dict "root" $) }}
{{- $jobs := dict "server" "torc-server" "sentinel" "torc-sentinel" "proxy" "torc-proxy" }}
{{- if (.Values.localProxy).enabled }}{{ $_ := set $jobs "local-proxy" "local-torc-proxy" }}{{ end }}
{{- range $kind, $job := $jobs }}
{{- $labels := include "torc.labels" (dict "root" $ "kind" $kind) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}-{{ $job }}
  {{- include "torc.metadata" (dict "root" $ "kind" $kind "labels" $.Values.podMonitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  podMetricsEndpoints:
  - port: metrics
    interval: 15s
    relabelings:
    - {action: replace, targetLabel: deployment, replacement: {{ quote $name }}}
    - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
