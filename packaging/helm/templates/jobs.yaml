{{- /* The Jobs that run reconcile.sh. "shrink" is a hook, so Helm deletes no pod unless it has succeeded (or --no-hooks is
       given). "apply" is not: pods become ready only through it, and with --wait, Helm runs later hooks only once they are. */ -}}
{{- $name := .Release.Name }}
{{- $labels := include "torc.labels" (dict "root" $) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-jobs
  labels: {{- $labels | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-jobs
  labels: {{- $labels | nindent 4 }}
rules:
- {apiGroups: [apps], resources: [statefulsets], verbs: [list]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [configmaps], verbs: [create]}
- {apiGroups: [""], resources: [configmaps], verbs: [list], resourceNames: [{{ $name }}-created]}
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
  resourceNames:
  {{- range list 1 2 3 }}
  - {{ $name }}-sentinel-{{ . }}-0
  {{- end }}
  {{- range $shard := until (int .Values.shards) }}
  {{- range until (add1 $.Values.replicas | int) }}
  - {{ $name }}-shard-{{ add1 $shard }}-{{ add1 . }}-0
  {{- end }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-jobs
  labels: {{- $labels | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-jobs}
subjects: [{kind: ServiceAccount, name: {{ $name }}-jobs, namespace: {{ .Release.Namespace | quote }}}]

{{- range $step := list "shrink" "apply" }}
{{- $pod := dict "root" $ "kind" $step }}
---
apiVersion: batch/v1
kind: Job
metadata:
  labels: {{- include "torc.labels" $pod | nindent 4 }}
  {{- if eq $step "shrink" }}
  name: {{ $name }}-shrink
  annotations: {helm.sh/hook: "pre-upgrade,pre-rollback", helm.sh/hook-delete-policy: before-hook-creation}
  {{- else }}{{/* A Job runs once, so each change needs a new name. Tools that only render the chart have no revisions. */}}
  name: {{ $name }}-apply-{{ $.Release.Revision }}-{{ list $.Values $.Chart.Version | toJson | sha256sum | trunc 6 }}
  {{- end }}
spec:
  backoffLimit: 0
  podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
  template:
    metadata:
      labels: {{- include "torc.labels" $pod | nindent 8 }}
      annotations: {{ toJson $.Values.podAnnotations }}
    spec:
      {{- include "torc.pod" $pod | nindent 6 }}
      serviceAccountName: {{ $name }}-jobs
      restartPolicy: Never
      containers:
      - {{ include "torc.container" $pod | indent 8 | trim }}
        resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
        env:
        - {name: NAME, value: {{ quote $name }}}
        - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
        - {name: SENTINELS, value: {{ include "torc.sentinels" $pod | quote }}}
        - {name: SHARDS, value: {{ int $.Values.shards | quote }}}
        - {name: REPLICAS, value: {{ int $.Values.replicas | quote }}}
        - {name: ACKS, value: {{ int $.Values.acks | quote }}}
        - {name: ACKS_OPTION, value: "{{ if eq $.Values.acksZone "other" }}--other-zone{{ end }}"}
        - {name: PATIENCE_SECONDS, value: {{ int $.Values.patienceSeconds | quote }}}
        - name: TLS_OPTIONS
          value: "{{ if $.Values.tls.secret }}--tls --cacert /etc/torc/tls/ca.crt --cert /etc/torc/tls/tls.crt --key /etc/torc/tls/tls.key{{ end }}"
        args:
        - bash
        - -c
        - |
          {{- $.Files.Get "reconcile.sh" | nindent 10 }}
        - reconcile.sh
        - {{ $step }}
{{- end }}
