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

{{/* The variables of the value env, as items of a container's list. */}}
{{- define "ovn-ic-db.furtherVariables" -}}
{{- $setBy := dict "NODE_IPS" "nodes" "LOCAL_IP" "nodes" "POD_IP" "nodes" "POD_IPS" "nodes" "TS_NUM" "transitSwitches" "ENABLE_SSL" "tls" -}}
{{- range $name, $value := .Values.env -}}
  {{- if hasKey $setBy $name -}}
    {{- fail (printf "env: %s follows from the value %s: set that instead" $name (get $setBy $name)) -}}
  {{- else if has $name (list "POD_NAME" "POD_NAMESPACE") -}}
    {{- fail (printf "env: %s is set by Kubernetes" $name) -}}
  {{- end }}
- name: {{ $name | quote }}
  {{- /* Unlike toString, toJson prints a large number without an exponent. */}}
  value: {{ ternary $value (toJson $value | trimPrefix "null") (kindIs "string" $value) | quote }}
{{- end -}}
{{- end -}}
