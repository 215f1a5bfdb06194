{{- /* A proxy on each node fails only with its applications. */ -}}
{{- if (.Values.localProxy).enabled }}
{{- $defaults := fromYaml "{tolerations: [{operator: Exists}], resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}}" }}
{{- $own := include "torc.override" (list $defaults .Values.localProxy) | fromJson }}
{{- $common := merge (dict "nodeSelector" (dict "kubernetes.io/os" "linux")) (omit .Values "nodeSelector" "affinity" "tolerations") }}
{{- $pod := dict "root" $ "kind" "proxy" "component" "local-proxy" "port" 6379 "own" $own "common" $common }}
{{- /* Once it has been ready, it stays so: in an outage, its clients have no other proxy, and can wait at this one. */}}
{{- $_ := set $pod "readiness" "failureThreshold: 100000" }}
{{- $labels := include "torc.labels" $pod }}
{{- $name := include "torc.name" (dict "root" $) }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-local
  {{- include "torc.metadata" $pod | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  ports: [{name: redis, port: {{ (.Values.service).port | default 6379 }}, targetPort: 6379}]
  selector: {{- $labels | nindent 4 }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-local-proxy
  {{- include "torc.metadata" $pod | nindent 2 }}
spec:
  updateStrategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 10%}}  # a node's new proxy is ready before its old one stops
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    {{- include "torc.pod" $pod | nindent 4 }}
      containers:
      - lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}  # until the Service sends no more clients
        {{- include "torc.program" $pod | nindent 8 }}
{{- end }}
