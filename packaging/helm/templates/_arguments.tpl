{{/* The arguments of a program. Each template gets a dict with "root" and "kind", and writes a YAML list. */}}

{{/* Those from the value `options`. */}}
{{- define "torc.options" -}}
{{- range $name, $lines := (get .root.Values .kind).options }}
{{- range $value := kindIs "slice" $lines | ternary $lines (list $lines) }}
{{- $path := printf "%s.options.%s" $.kind $name }}
{{- $line := printf "%s %v" $name $value | lower }}
{{- if regexMatch `^(sentinel +)?\S*(requirepass|masterauth|primaryauth|password|-pass) |^user .* ["']?[<>]` $line }}
{{- fail (print $path " would show a password in the manifest; passwords come from passwordSecret, and a user takes a hash, in quotes: 'app on #<SHA-256> ~* +@all'") }}
{{- end }}
{{- if not (kindIs "invalid" $value) }}
{{- if and (hasPrefix "user " $line) (not (regexMatch ` ["']?(#\w+|nopass|resetpass|off)\b` $line)) }}
{{- fail (printf "%s: %q has no password. YAML reads # as the start of a comment, so put the line in quotes. For a user without a password, add nopass or resetpass" $path $value) }}
{{- end }}
{{- if and (eq $name "unixsocketperm") (not (kindIs "string" $value)) (lt 0 (int $value)) (lt (int $value) 512) }}
{{- fail (printf "%s: YAML has read an octal number as %v; put it in quotes" $path $value) }}
{{- end }}
{{- /* The programs read only Redis's forms of a size, so 1.5gb and 1Gi become bytes. */}}
{{- if and (regexMatch `^\S*(memory|maxdisk|-buffer|-bytes|-size|-len|-value|-larger-than)\S* \d+(\.\d+)? ?[kmgt]i?b?$` $line) (not (regexMatch ` \d+[kmg]b?$` $line)) }}
{{- $value = include "torc.optionBytes" $value }}
{{- end }}
{{- if kindIs "bool" $value }}{{ $value = ternary "yes" "no" $value }}{{ end }}
- {{ printf "--%s %s" $name (and (kindIs "string" $value) $value | default (toJson $value)) | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Those that the chart sets. It also needs "port", and for a member "set" and the optional "zone". */}}
{{- define "torc.fixedArguments" -}}
{{- $tls := .root.Values.tls -}}
- --bind * -::*
- --metrics-port 9121
- --metrics-bind * -::*
{{- if $tls.secret }}
- --port 0
- --tls-port {{ .port }}
- --tls-cert-file /etc/torc/tls/tls.crt
- --tls-key-file /etc/torc/tls/tls.key
- --tls-ca-cert-file /etc/torc/tls/ca.crt
{{- else }}
- --port {{ .port }}
{{- end }}

{{- if eq .kind "proxy" }}
- --sentinels {{ include "torc.sentinels" . }}
- --requirepass-file /etc/torc/passwords/password
- --server-password-file /etc/torc/passwords/internal-password
- --sentinel-password-file /etc/torc/passwords/internal-password
{{- if $tls.secret }}
- --server-tls yes
- --sentinel-tls yes
- --tls-auth-clients {{ ternary "yes" "no" $tls.authClients }}
{{- end }}
{{- else }}
- --requirepass-file /etc/torc/passwords/internal-password
{{- with .zone }}
- --availability-zone {{ . }}
{{- end }}
{{- if $tls.secret }}
- --tls-replication yes
{{- end }}
{{- end }}

{{- if eq .kind "server" }}
- --masterauth-file /etc/torc/passwords/internal-password
- --sentinel-password-file /etc/torc/passwords/internal-password
- --replica-announce-ip {{ include "torc.host" . }}
- --sentinel-managed yes  # with an empty volume, it waits for its role
- --cluster-enabled yes
{{- if .root.Values.server.diskVolume }}
- --disk-dir /values
{{- end }}
{{- if $tls.secret }}
- --tls-cluster yes
{{- end }}
{{- else if eq .kind "sentinel" }}
- --server-password-file /etc/torc/passwords/internal-password
- --sentinel resolve-hostnames yes
- --sentinel announce-hostnames yes
- --sentinel announce-ip {{ include "torc.host" . }}
# With an empty volume, it finds the deployment through this server, whatever its role is by then.
- --sentinel monitor shard-1 {{ include "torc.host" (dict "root" .root "set" "shard-1-1") }} 6379 2
{{- end }}
{{- end }}

{{/* Kubernetes expands $(NAME) and $$ in arguments, so each $ is doubled. */}}
{{- define "torc.arguments" -}}
{{- $fixed := include "torc.fixedArguments" . | fromYamlArray -}}
- torc-{{ .kind }}
{{- range $option := include "torc.options" . | fromYamlArray }}
{{- range $fixed }}
{{- if and (hasPrefix (regexFind `^--(sentinel )?\S+ ` .) (lower $option)) (ne . $option) }}
{{- fail (printf "%s.options: %q would have no effect, because the chart sets %q; remove it" $.kind $option .) }}
{{- end }}
{{- end }}
- {{ replace "$" "$$" $option | quote }}
{{- end }}
{{ toYaml $fixed }}
{{- end }}
