{{- /* Servers and sentinels. Each has a StatefulSet of its own, which ties it to its zone. Kubernetes would replace pods without
       looking at the rest of their group, so it leaves that to the Job "apply" (OnDelete). */ -}}
{{- $_ := required "image is missing: build Torc's Dockerfile, push the image, and name it with --set image=" .Values.image }}
{{- $_ = required "passwordSecret is missing: name a Secret with the keys password and internal-password" .Values.passwordSecret }}
{{- $zones := .Values.zones }}
{{- if gt (int .Values.acks) (int .Values.replicas) }}{{ fail "acks exceeds replicas, so no write would be acknowledged; lower acks" }}{{ end }}
{{- if has (len $zones) (list 1 2) }}{{ fail "zones needs three names or none: a majority of the sentinels must outlive each zone" }}{{ end }}
{{- if and (eq .Values.acksZone "other") (not (and $zones .Values.acks)) }}{{ fail "acksZone: other needs zones, and acks above 0" }}{{ end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,35}$" .Release.Name) }}
{{- fail "the release's name is part of host names: give it at most 36 letters, digits and dashes, beginning with a letter" }}
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-pods
  labels: {{- include "torc.labels" (dict "root" $) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # pods become ready through each other
  selector: {{- include "torc.labels" (dict "root" $) | nindent 4 }}

{{- range $shard := until (add1 .Values.shards | int) }}{{/* 0 stands for the sentinels */}}
{{- $group := dict "root" $ "kind" "sentinel" "group" "sentinel" "port" 26379 "size" 3 }}
{{- if $shard }}
{{- $group = dict "root" $ "kind" "server" "group" (print "shard-" $shard) "port" 6379 "size" (add1 $.Values.replicas) }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-{{ $group.group }}
  labels: {{- include "torc.labels" $group | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "torc.labels" $group | nindent 6 }}

{{- range $i := until (int $group.size) }}
{{- $pod := merge (dict "member" (add1 $i) "set" (print $group.group "-" (add1 $i)) "spread" (include "torc.labels" $group)) $group }}
{{- if $zones }}{{ $_ = set $pod "zone" (index $zones (mod (add $shard $i) (len $zones))) }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ $pod.set }}
  labels: {{- include "torc.labels" $pod | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}-pods
  replicas: 1
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "torc.labels" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- include "torc.labels" $pod | nindent 8 }}
      annotations: {{ toJson $.Values.podAnnotations }}
    spec:
      {{- include "torc.pod" $pod | nindent 6 }}
      terminationGracePeriodSeconds: 60  # a primary hands over its role, and saves
      containers:
      - {{ include "torc.program" $pod | indent 8 | trim }}
        - --requirepass-file /etc/torc/passwords/internal-password
        {{- with $pod.zone }}
        - --availability-zone {{ . }}
        {{- end }}
        {{- if $.Values.tls.secret }}
        - --tls-replication yes
        {{- end }}
        {{- if $shard }}
        - --masterauth-file /etc/torc/passwords/internal-password
        - --sentinel-password-file /etc/torc/passwords/internal-password
        - --replica-announce-ip {{ include "torc.host" $pod }}
        - --sentinel-managed yes  # with an empty volume, it waits for its role
        - --cluster-enabled yes
        {{- if $.Values.tls.secret }}
        - --tls-cluster yes
        {{- end }}
        {{- else }}
        - --server-password-file /etc/torc/passwords/internal-password
        - --sentinel resolve-hostnames yes
        - --sentinel announce-hostnames yes
        - --sentinel announce-ip {{ include "torc.host" $pod }}
        # With an empty volume, it finds the deployment through this server, whatever its role is by then.
        - --sentinel monitor shard-1 {{ include "torc.host" (dict "root" $ "set" "shard-1-1") }} 6379 2
        {{- end }}
  volumeClaimTemplates:
  {{- $storage := (get $.Values $pod.kind).storage }}
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: {{ $storage.size | quote }}}}
      {{- with $storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
{{- end }}
{{- end }}
