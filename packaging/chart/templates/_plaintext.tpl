{{/*
"true" if the chart sets OVN_IC_DB_PLAINTEXT=allow. Helm cannot read the rows, and those that require TLS had no effect on
Kube-OVN's servers, nor on ours before 0.11.0 if they had ENABLE_SSL. Their zones must not be shut out.

The annotation ovn-ic-db/keeps-plaintext tells our later Deployments from those, and the chart's variable from the user's.
*/}}
{{- define "ovn-ic-db.keepsPlaintext" -}}
{{- $source := lookup "v1" "ServiceAccount" .Release.Namespace "ovn-ic-server" -}}
{{- $variables := dig "metadata" "annotations" "ovn-ic-db/variables" "[]" $source | fromJsonArray -}}
{{- $isKubeOvn := false -}}
{{- $live := lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" -}}
{{- range dig "spec" "template" "spec" "containers" list $live -}}
  {{- if eq .name "ovn-ic-server" -}}
    {{- $source = $live -}}
    {{- $variables = .env | default list -}}
    {{- $isKubeOvn = not (has "ovn-ic-db" (.command | default list)) -}}
  {{- end -}}
{{- end -}}
{{- $values := dict -}}
{{- range $variables }}{{ $_ := set $values .name (.value | default .valueFrom) }}{{ end -}}
{{- $mark := dig "metadata" "annotations" "ovn-ic-db/keeps-plaintext" "" $source -}}
{{- if hasKey (.Values.env | default dict) "OVN_IC_DB_PLAINTEXT" -}}
{{- else if $values.OVN_IC_DB_PLAINTEXT -}}
  {{- if and (eq $mark "true") (eq (toString $values.OVN_IC_DB_PLAINTEXT) "allow") }}true{{ end -}}
{{- else if or $isKubeOvn (and (not $mark) $values.ENABLE_SSL) -}}
  true
{{- end -}}
{{- end -}}
