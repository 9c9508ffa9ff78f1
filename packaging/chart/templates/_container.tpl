{{/* "true" if the image's tag is one that moves from version to version: none, latest or latest-minimal. */}}
{{- define "ovn-ic-db.movingTag" -}}
{{- if regexMatch "^[^:@]+(:latest(-[^@]*)?)?$" (base .Values.image) }}true{{ end -}}
{{- end -}}

{{/* A moving tag of a registry is pulled at each start. An image that was imported on the hosts cannot be pulled. */}}
{{- define "ovn-ic-db.pullPolicy" -}}
{{- $imported := regexMatch "^(localhost/.*|(docker.io/library/)?[^/]*)$" .Values.image -}}
{{- $usual := ternary "Always" "IfNotPresent" (and (not $imported) (eq (include "ovn-ic-db.movingTag" .) "true")) -}}
{{- .Values.imagePullPolicy | default $usual -}}
{{- end -}}

{{/*
Fails if a value is unset and Helm cannot look at the cluster, where it would see the running one. Without a cluster, each
lookup is empty; with one, a list is returned even if it has no items. That is tried last, as it needs another permission.
*/}}
{{- define "ovn-ic-db.requireValuesWithoutCluster" -}}
{{- $unset := list -}}
{{- range $name := list "transitSwitches" "tls" -}}
  {{- if kindIs "invalid" (index $.Values $name) }}{{ $unset = append $unset $name }}{{ end -}}
{{- end -}}
{{- if $unset -}}
  {{- if not (or (lookup "v1" "ServiceAccount" .Release.Namespace "default") (lookup "v1" "ServiceAccount" .Release.Namespace "")) -}}
    {{- fail (printf "set %s: Helm cannot look up the running values, as in `helm template`, Argo CD or --dry-run=client, and a default could delete transit switches or turn TLS off. For a new installation, use --set transitSwitches=3,tls=false" (join " and " $unset)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/*
TS_NUM and ENABLE_SSL, as a JSON list of a container's variables. Where the value is unset, the variable stays as it is in
the running Deployment, even if it is absent there: a default would delete transit switches, or turn TLS off. The list also has
OVN_IC_DB_PLAINTEXT.
*/}}
{{- define "ovn-ic-db.inheritedVariables" -}}
{{- include "ovn-ic-db.requireValuesWithoutCluster" . -}}
{{- $present := list (dict "name" "TS_NUM" "value" "3") (dict "name" "ENABLE_SSL" "value" "false") -}}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace "ovn-ic-server" -}}
{{- with dig "metadata" "annotations" "ovn-ic-db/variables" "" $account }}{{ $present = fromJsonArray . }}{{ end -}}
{{- with include "ovn-ic-db.runningContainer" . | fromJson }}{{ $present = .env | default list }}{{ end -}}
{{- $byName := dict -}}
{{- range $present }}{{ $_ := set $byName .name . }}{{ end -}}
{{- range $name, $value := dict "TS_NUM" .Values.transitSwitches "ENABLE_SSL" .Values.tls -}}
  {{- if not (kindIs "invalid" $value) }}{{ $_ := set $byName $name (dict "name" $name "value" (toString $value)) }}{{ end -}}
{{- end -}}
{{- $plaintext := (include "ovn-ic-db.plaintext" . | fromJson).variable -}}
{{- list (get $byName "TS_NUM") (get $byName "ENABLE_SSL") $plaintext | compact | toJson -}}
{{- end -}}

{{/* A value as the user has written it. Unlike toString, toJson prints a large number without an exponent. */}}
{{- define "ovn-ic-db.text" -}}
{{- ternary . (toJson . | trimPrefix "null") (kindIs "string" .) -}}
{{- end -}}

{{/* The other variables of the value env, as items of a container's list. */}}
{{- define "ovn-ic-db.furtherVariables" -}}
{{- $setBy := dict "NODE_IPS" "nodes" "LOCAL_IP" "nodes" "POD_IP" "nodes" "POD_IPS" "nodes" "TS_NUM" "transitSwitches" "ENABLE_SSL" "tls" -}}
{{- range $name, $value := omit (.Values.env | default dict) "OVN_IC_DB_PLAINTEXT" -}}
  {{- if hasKey $setBy $name -}}
    {{- fail (printf "env: %s follows from the value %s: set that instead" $name (get $setBy $name)) -}}
  {{- else if has $name (list "POD_NAME" "POD_NAMESPACE") -}}
    {{- fail (printf "env: %s is set by Kubernetes" $name) -}}
  {{- end }}
- name: {{ $name | quote }}
  value: {{ include "ovn-ic-db.text" $value | quote }}
{{- end -}}
{{- end -}}
