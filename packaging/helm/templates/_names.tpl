{{/* Names, labels and annotations. Each template gets a dict with "root". */}}

{{/* Tells the dependencies of one release apart. The StatefulSets have it as an annotation. */}}
{{- define "torc.owner" -}}
{{ .root.Release.Name }}/{{ .root.Chart.Name }}
{{- end }}

{{/* The name of the Service, with which all other names begin. A dependency leaves the release's name to its parent, unless it has
     that name already from chart 1.0. The result is kept in the root, so that the cluster is asked once. */}}
{{- define "torc.name" -}}
{{- $root := .root }}
{{- if not $root.TorcName }}
{{- $name := $root.Release.Name }}
{{- if $root.Values.fullnameOverride }}
{{- $name = $root.Values.fullnameOverride }}
{{- else if $root.Values.nameOverride }}
{{- $name = print $name "-" $root.Values.nameOverride }}
{{- else if contains "/charts/" $root.Template.BasePath }}
{{- $owner := include "torc.owner" . }}
{{- $old := lookup "apps/v1" "StatefulSet" $root.Release.Namespace (print $name "-sentinel-1") }}
{{- $old = $old | default (lookup "v1" "ConfigMap" $root.Release.Namespace (print $name "-created")) }}
{{- if or (ne (dig "metadata" "labels" "app.kubernetes.io/name" "" $old) "torc") (ne (dig "metadata" "annotations" "torc/owner" $owner $old) $owner) }}
{{- $name = print $name "-" ($root.Chart.Name | lower | replace "_" "-") }}
{{- end }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,35}$" $name) }}
{{- fail (printf "%q would be part of host names: set fullnameOverride to at most 36 letters, digits and dashes, beginning with a letter" $name) }}
{{- end }}
{{- $_ := set $root "TorcName" $name }}
{{- end }}
{{- $root.TorcName }}
{{- end }}

{{/* Those that selectors use, which can never change. "kind", "group" and "member" are optional. "component" replaces "kind". */}}
{{- define "torc.labels" -}}
app.kubernetes.io/name: torc
app.kubernetes.io/instance: {{ include "torc.name" . | quote }}
{{- with .component | default .kind }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- with .group }}
torc/group: {{ . }}
{{- end }}
{{- with .member }}
torc/member: {{ . | quote }}
{{- end }}
{{- end }}

{{/* An object's labels and annotations, with the optional "labels" and "annotations". */}}
{{- define "torc.metadata" -}}
labels: {{ merge (include "torc.labels" . | fromYaml) (.labels | default dict) (.root.Values.commonLabels | default dict) | toJson }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The name of the only pod of the StatefulSet "set". The record has these names, because a new pod has a new address. */}}
{{- define "torc.host" -}}
{{ include "torc.name" . }}-{{ .set }}-0.{{ include "torc.name" . }}-pods.{{ .root.Release.Namespace }}.svc
{{- end }}

{{- define "torc.sentinels" -}}
{{ range $i := list 1 2 3 }}{{ if gt $i 1 }},{{ end }}{{ include "torc.host" (dict "root" $.root "set" (print "sentinel-" $i)) }}:26379{{ end }}
{{- end }}
