{{/*
OVN_IC_DB_PLAINTEXT as JSON: `variable` is the container's variable, if it gets one, and `isOwn` says whether that is the
chart's own `allow`.

Helm cannot read the rows, and those that require TLS had no effect on Kube-OVN's servers. Their zones must not be shut out,
so the chart adds `allow` over Kube-OVN's Deployment. An upgrade inherits that, and any value that may refuse clients. It does
not inherit the user's `allow`, which the annotation ovn-ic-db/keeps-plaintext tells from the chart's.

After v1.17, Kube-OVN's servers take only TLS if they have ENABLE_SSL=true. The chart then adds `refuse`, because plaintext
is our default.
*/}}
{{- define "ovn-ic-db.plaintext" -}}
{{- $name := "OVN_IC_DB_PLAINTEXT" -}}
{{- $source := lookup "v1" "ServiceAccount" .Release.Namespace "ovn-ic-server" -}}
{{- $variables := dig "metadata" "annotations" "ovn-ic-db/variables" "[]" $source | fromJsonArray -}}
{{- $isKubeOvn := false -}}
{{- $tlsOnly := "off" -}}
{{- with include "ovn-ic-db.runningContainer" . | fromJson -}}
  {{- $source = lookup "apps/v1" "Deployment" $.Release.Namespace "ovn-ic-server" -}}
  {{- $variables = .env | default list -}}
  {{- $isKubeOvn = not (has "ovn-ic-db" (.command | default list)) -}}
  {{- if include "ovn-ic-db.isComponent" . }}{{ $tlsOnly = include "ovn-ic-db.tlsState" . }}{{ end -}}
{{- end -}}
{{- $running := dict -}}
{{- range $variables }}{{ if eq .name $name }}{{ $running = . }}{{ end }}{{ end -}}
{{- $word := include "ovn-ic-db.word" $running -}}
{{- $isMarked := eq (dig "metadata" "annotations" "ovn-ic-db/keeps-plaintext" "" $source) "true" -}}
{{- $isTlsOff := has (toString .Values.tls | lower) (list "false" "no" "off" "0") -}}
{{- $result := dict -}}
{{- if hasKey (.Values.env | default dict) $name -}}
  {{- $value := include "ovn-ic-db.text" (get .Values.env $name) -}}
  {{- if and $isTlsOff (eq (trim $value | lower) "refuse") -}}
    {{- fail (printf "env: %s=refuse needs TLS: set tls=true, or clear it with --set env.%s=" $name $name) -}}
  {{- end -}}
  {{- $result = dict "variable" (dict "name" $name "value" $value) -}}
{{- else if or $running.valueFrom (not (has $word (list "" "allow"))) -}}
  {{- /* Without TLS, a server that is to refuse plaintext exits. */ -}}
  {{- if not $isTlsOff }}{{ $result = dict "variable" $running }}{{ end -}}
{{- else if and (ne $tlsOnly "off") (not $isTlsOff) -}}
  {{- if eq $tlsOnly "unknown" -}}
    {{- fail (printf "the running pod may take ENABLE_SSL from another object, so Helm cannot tell whether its servers take only TLS. If that variable is true, add --set env.%s=refuse, and otherwise --set env.%s=allow" $name $name) -}}
  {{- end -}}
  {{- $result = dict "variable" (dict "name" $name "value" "refuse") -}}
{{- else if or $isKubeOvn (and $isMarked (eq $word "allow")) -}}
  {{- $result = dict "variable" (dict "name" $name "value" "allow") "isOwn" true -}}
{{- end -}}
{{- toJson $result -}}
{{- end -}}

{{/* "true" if the container has the chart's own OVN_IC_DB_PLAINTEXT=allow. */}}
{{- define "ovn-ic-db.keepsPlaintext" -}}
{{- if (include "ovn-ic-db.plaintext" . | fromJson).isOwn }}true{{ end -}}
{{- end -}}
