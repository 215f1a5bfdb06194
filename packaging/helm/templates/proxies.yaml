{{- $pod := dict "root" $ "kind" "proxy" "port" 6379 }}
{{- $labels := include "torc.labels" $pod }}
# Applications connect to this Service, as to one Redis.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- $labels | nindent 4 }}
spec:
  ports: [{name: redis, port: 6379}]
  selector: {{- $labels | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- $labels | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}-proxy
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: {{ .Values.proxy.count }}
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "torc.pod" (set $pod "spread" $labels) | nindent 6 }}
      containers:
      - lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}  # until the Service sends no more clients
        {{- include "torc.program" $pod | nindent 8 }}
        - --sentinels {{ include "torc.sentinels" $pod }}
        - --requirepass-file /etc/torc/passwords/password
        - --server-password-file /etc/torc/passwords/internal-password
        - --sentinel-password-file /etc/torc/passwords/internal-password
        {{- if .Values.tls.secret }}
        - --server-tls yes
        - --sentinel-tls yes
        - --tls-auth-clients {{ ternary "yes" "no" .Values.tls.authClients }}
        {{- end }}
