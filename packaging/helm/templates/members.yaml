{{- /* Servers and sentinels. Each has a StatefulSet of its own, which ties it to its zone. Kubernetes would replace pods without
       looking at the rest of their group, so it leaves that to the Job "apply" (OnDelete). */ -}}
{{- $_ := required "image is missing: build Torc's Dockerfile, push the image, and name it with --set image=" .Values.image }}
{{- $_ = required "passwordSecret is missing: name a Secret with the keys password and internal-password" .Values.passwordSecret }}
{{- $zones := .Values.zones }}
{{- if gt (int .Values.acks) (int .Values.replicas) }}{{ fail "acks exceeds replicas, so no write would be acknowledged; lower acks" }}{{ end }}
{{- if has (len $zones) (list 1 2) }}{{ fail "zones needs three names or none: a majority of the sentinels must outlive each zone" }}{{ end }}
{{- if and (eq .Values.acksZone "other") (not (and $zones .Values.acks)) }}{{ fail "acksZone: other needs zones, and acks above 0" }}{{ end }}
{{- $name := include "torc.name" (dict "root" $) }}
{{- include "torc.warnings" $ | replace "\n" "\n# " }}{{/* `helm template` shows no notes */}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-pods
  {{- include "torc.metadata" (dict "root" $) | nindent 2 }}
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
  name: {{ $name }}-{{ $group.group }}
  {{- include "torc.metadata" $group | nindent 2 }}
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
  name: {{ $name }}-{{ $pod.set }}
  {{- include "torc.metadata" (merge (dict "annotations" (dict "torc/owner" (include "torc.owner" $pod))) $pod) | nindent 2 }}
spec:
  serviceName: {{ $name }}-pods
  replicas: 1
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "torc.labels" $pod | nindent 6 }}
  template:
    {{- include "torc.pod" $pod | nindent 4 }}
      terminationGracePeriodSeconds: 60  # a primary hands over its role, and saves
      containers:
      - {{ include "torc.program" $pod | indent 8 | trim }}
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
