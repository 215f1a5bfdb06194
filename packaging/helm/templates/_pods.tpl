{{/* The parts that pods share. Each template gets a dict with "root", and with "kind": server, sentinel, proxy, or a Job's step.
     After `helm upgrade --reuse-values`, the values that an older chart lacked are missing, so their defaults are here. */}}

{{/* Gets two dicts, and writes the first with the fields of the second. Unlike with `merge`, false and 0 count. */}}
{{- define "torc.override" -}}
{{- $result := first . }}
{{- range $key, $value := last . }}{{ $_ := set $result $key $value }}{{ end }}
{{- toJson $result }}
{{- end }}

{{/* A pod template up to its containers. "zone" is optional. Pods with the labels "spread" avoid each other's nodes.
     "own" replaces the values of the pod's kind, and "common" those for all pods. */}}
{{- define "torc.pod" -}}
{{- $values := .common | default .root.Values }}
{{- $isJob := has .kind (list "shrink" "apply") }}
{{- $own := .own | default (get $values (ternary "jobs" .kind $isJob)) | default dict }}
{{- $maps := dict }}
{{- range list "podLabels" "podAnnotations" "nodeSelector" }}
{{- $_ := set $maps . (merge (dict) (get $own . | default dict) (get $values . | default dict)) }}
{{- end }}
{{- with .zone }}{{ $_ := set $maps.nodeSelector "topology.kubernetes.io/zone" . }}{{ end }}
{{- $security := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $id := $values.userId | default "auto" }}
{{- if eq (toString $id) "auto" }}{{ $id = ternary "none" 999 (.root.Capabilities.APIVersions.Has "security.openshift.io/v1") }}{{ end }}
{{- if ne (toString $id) "none" }}{{ range list "runAsUser" "runAsGroup" "fsGroup" }}{{ $_ := set $security . (int64 $id) }}{{ end }}{{ end }}
{{- $pullSecrets := list }}
{{- range concat ($values.imagePullSecrets | default list) (($values.global).imagePullSecrets | default list) }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end -}}
metadata: {{- include "torc.metadata" (merge (dict "labels" $maps.podLabels "annotations" $maps.podAnnotations) .) | nindent 2 }}
spec:
  enableServiceLinks: false
  securityContext: {{ include "torc.override" (list $security $values.podSecurityContext) }}
  imagePullSecrets: {{ uniq $pullSecrets | toJson }}
  nodeSelector: {{ toJson $maps.nodeSelector }}
  {{- range $field := list "tolerations" "affinity" "priorityClassName" }}
  {{- with get $own $field | default (get $values $field) }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- if not $isJob }}
  {{- with $values.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  automountServiceAccountToken: false
  {{- end }}
  {{- with .spread }}
  topologySpreadConstraints:
  {{- range $key, $rule := dict "kubernetes.io/hostname" "DoNotSchedule" "topology.kubernetes.io/zone" "ScheduleAnyway" }}
  - topologyKey: {{ $key }}
    maxSkew: 1
    whenUnsatisfiable: {{ $rule }}
    nodeTaintsPolicy: Honor
    labelSelector: {matchLabels: {{ fromYaml $.spread | toJson }}}
  {{- end }}
  {{- end }}
  volumes:
  {{- range $name, $secret := dict "passwords" $values.passwordSecret "tls" $values.tls.secret }}
  {{- if $secret }}{{/* The hook runs before a Secret that comes with the same change exists. */}}
  - {name: {{ $name }}, secret: {secretName: {{ tpl $secret $.root | quote }}, defaultMode: 0440{{ if eq $.kind "shrink" }}, optional: true{{ end }}}}
  {{- end }}
  {{- end }}
  {{- if and (eq .kind "server") $values.server.diskVolume }}
  - {{ merge (dict "name" "values") $values.server.diskVolume | toJson }}
  {{- end }}
  {{- if not .member }}
  - {name: data, emptyDir: {}}
  {{- end }}
{{- end }}

{{- define "torc.container" -}}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
name: {{ .kind }}
image: {{ .root.Values.image | quote }}
{{- with .root.Values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext: {{ include "torc.override" (list $security .root.Values.securityContext) }}
volumeMounts:
- {name: data, mountPath: /data}
{{- if and (eq .kind "server") .root.Values.server.diskVolume }}
- {name: values, mountPath: /values}
{{- end }}
- {name: passwords, mountPath: /etc/torc/passwords, readOnly: true}
{{- if .root.Values.tls.secret }}
- {name: tls, mountPath: /etc/torc/tls, readOnly: true}
{{- end }}
{{- end }}

{{/* A server, sentinel or proxy on "port". A restart does not help a process that is loading or waits for the sentinels, so liveness
     asks only whether it runs, and is patient with a long command. "readiness" has further fields of the other probe. */}}
{{- define "torc.program" -}}
{{ include "torc.container" . }}
ports: [{name: redis, containerPort: {{ .port }}}, {name: metrics, containerPort: 9121}]
livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2{{ with .readiness }}, {{ . }}{{ end }}}
resources: {{ toJson (.own | default (get .root.Values .kind)).resources }}
args:
{{ include "torc.arguments" . }}
{{- end }}
