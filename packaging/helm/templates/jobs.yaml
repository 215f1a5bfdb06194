{{- /* The Jobs that run reconcile.sh. "shrink" is a hook, so Helm deletes no pod unless it has succeeded (or --no-hooks is
       given). "apply" is not: pods become ready only through it, and with --wait, Helm runs later hooks only once they are.
       Argo CD runs the hook before its first sync too, when nothing else exists. So the hook's account and rights are hooks. */ -}}
{{- $name := include "torc.name" (dict "root" $) }}
{{- $options := dict }}
{{- range list "server" "sentinel" "proxy" }}
{{- $_ := set $options . (include "torc.options" (dict "root" $ "kind" .) | fromYamlArray | default list) }}
{{- end }}

{{- range $step, $account := dict "shrink" (print $name "-shrink") "apply" (print $name "-jobs") }}
{{- $pod := dict "root" $ "kind" $step }}
{{- $hook := dict }}
{{- $earlierHook := dict }}
{{- if eq $step "shrink" }}
{{- $hook = dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation" }}
{{- $earlierHook = merge (dict "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded") $hook }}
{{- end }}
{{- $metadata := include "torc.metadata" (dict "root" $ "annotations" $earlierHook) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  {{- $metadata | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}
  {{- $metadata | nindent 2 }}
rules:
- {apiGroups: [apps], resources: [statefulsets], verbs: [list]}
- {apiGroups: [""], resources: [pods], verbs: [list]}
- {apiGroups: [""], resources: [configmaps], verbs: [list], resourceNames: [{{ $name }}-created]}
{{- if eq $step "apply" }}
- {apiGroups: [""], resources: [configmaps], verbs: [create]}
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
  resourceNames:
  {{- range list 1 2 3 }}
  - {{ $name }}-sentinel-{{ . }}-0
  {{- end }}
  {{- range $shard := until (int $.Values.shards) }}
  {{- range until (add1 $.Values.replicas | int) }}
  - {{ $name }}-shard-{{ add1 $shard }}-{{ add1 . }}-0
  {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}
  {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $account }}, namespace: {{ $.Release.Namespace | quote }}}]
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "torc.metadata" (dict "root" $ "kind" $step "annotations" $hook) | nindent 2 }}
  {{- if eq $step "shrink" }}
  name: {{ $name }}-shrink
  {{- else }}{{/* A Job runs once, so each change needs a new name. Tools that only render the chart have no revisions. */}}
  name: {{ $name }}-apply-{{ $.Release.Revision }}-{{ list $.Values $.Chart.Version | toJson | sha256sum | trunc 6 }}
  {{- end }}
spec:
  backoffLimit: 0
  podFailurePolicy: {rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}]}
  template:
    {{- include "torc.pod" $pod | nindent 4 }}
      serviceAccountName: {{ $account }}
      restartPolicy: Never
      containers:
      - {{ include "torc.container" $pod | indent 8 | trim }}
        resources: {{ ($.Values.jobs).resources | default (fromYaml "{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}") | toJson }}
        env:
        - {name: NAME, value: {{ quote $name }}}
        - {name: OWNER, value: {{ include "torc.owner" $pod | quote }}}
        - {name: OPTIONS, value: {{ toJson $options | replace "$" "$$" | quote }}}
        - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
        - {name: SENTINELS, value: {{ include "torc.sentinels" $pod | quote }}}
        - {name: SHARDS, value: {{ int $.Values.shards | quote }}}
        - {name: REPLICAS, value: {{ int $.Values.replicas | quote }}}
        - {name: ACKS, value: {{ int $.Values.acks | quote }}}
        - {name: ACKS_OPTION, value: "{{ if eq $.Values.acksZone "other" }}--other-zone{{ end }}"}
        - {name: PATIENCE_SECONDS, value: {{ int $.Values.patienceSeconds | quote }}}
        {{- if ($.Values.localProxy).enabled }}
        - {name: LOCAL_PROXIES, value: daemonset/{{ $name }}-local-proxy}
        {{- end }}
        - name: TLS_OPTIONS
          value: "{{ if $.Values.tls.secret }}--tls --cacert /etc/torc/tls/ca.crt --cert /etc/torc/tls/tls.crt --key /etc/torc/tls/tls.key{{ end }}"
        args:
        - bash
        - -c
        - |
          {{- print ($.Files.Get "settings.sh") ($.Files.Get "reconcile.sh") | nindent 10 }}
        - reconcile.sh
        - {{ $step }}
{{- end }}
