{{/* The parts that pods share. Each template gets a dict with "root", and with "kind": server, sentinel, proxy, or a Job's step. */}}

{{- define "torc.labels" -}}
app.kubernetes.io/name: torc
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .kind }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- with .group }}
torc/group: {{ . }}
{{- end }}
{{- with .member }}
torc/member: {{ . | quote }}
{{- end }}
{{- end }}

{{/* The name of the only pod of the StatefulSet "set". The record has these names, because a new pod has a new address. */}}
{{- define "torc.host" -}}
{{ .root.Release.Name }}-{{ .set }}-0.{{ .root.Release.Name }}-pods.{{ .root.Release.Namespace }}.svc
{{- end }}

{{- define "torc.sentinels" -}}
{{ range $i := list 1 2 3 }}{{ if gt $i 1 }},{{ end }}{{ include "torc.host" (dict "root" $.root "set" (print "sentinel-" $i)) }}:26379{{ end }}
{{- end }}

{{/* "zone" is optional. Pods with the labels "spread" avoid each other's nodes. */}}
{{- define "torc.pod" -}}
{{- $values := .root.Values -}}
enableServiceLinks: false
securityContext: {runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}}
imagePullSecrets: {{ toJson $values.imagePullSecrets }}
tolerations: {{ toJson $values.tolerations }}
nodeSelector: {{ merge (ternary (dict) (dict "topology.kubernetes.io/zone" .zone) (empty .zone)) $values.nodeSelector | toJson }}
{{- with .spread }}
automountServiceAccountToken: false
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
- {name: passwords, secret: {secretName: {{ $values.passwordSecret | quote }}, defaultMode: 0440}}
{{- with $values.tls.secret }}
- {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
{{- end }}
{{- if not .member }}
- {name: data, emptyDir: {}}
{{- end }}
{{- end }}

{{- define "torc.container" -}}
name: {{ .kind }}
image: {{ .root.Values.image | quote }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
volumeMounts:
- {name: data, mountPath: /data}
- {name: passwords, mountPath: /etc/torc/passwords, readOnly: true}
{{- if .root.Values.tls.secret }}
- {name: tls, mountPath: /etc/torc/tls, readOnly: true}
{{- end }}
{{- end }}

{{/* A server, sentinel or proxy on "port". Its own arguments follow. A restart does not help a process that is loading or waits for
     the sentinels, so liveness asks only whether it runs, and is patient with a long command. */}}
{{- define "torc.program" -}}
{{- $settings := get .root.Values .kind -}}
{{ include "torc.container" . }}
ports: [{name: redis, containerPort: {{ .port }}}, {name: metrics, containerPort: 9121}]
livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
resources: {{ toJson $settings.resources }}
args:
- torc-{{ .kind }}
{{- range $name, $lines := $settings.options }}
{{- range $value := kindIs "slice" $lines | ternary $lines (list $lines) }}
{{- if regexMatch `^(sentinel +)?\S*(requirepass|masterauth|primaryauth|password|-pass) |^user .* ["']?[<>]` (printf "%s %v" $name $value | lower) }}
{{- fail (printf "%s.options.%s would show a password in the manifest; passwords come from passwordSecret, and a user takes a #hash" $.kind $name) }}
{{- end }}
{{- if kindIs "bool" $value }}{{ $value = ternary "yes" "no" $value }}{{ end }}
- {{ printf "--%s %s" $name (and (kindIs "string" $value) $value | default (toJson $value)) | quote }}
{{- end }}
{{- end }}
- --bind * -::*
- --metrics-port 9121
- --metrics-bind * -::*
{{- if .root.Values.tls.secret }}
- --port 0
- --tls-port {{ .port }}
- --tls-cert-file /etc/torc/tls/tls.crt
- --tls-key-file /etc/torc/tls/tls.key
- --tls-ca-cert-file /etc/torc/tls/ca.crt
{{- else }}
- --port {{ .port }}
{{- end }}
{{- end }}
