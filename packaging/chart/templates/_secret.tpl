{{/*
The name of the secret with the keys. Where the value is unset, it stays as it is in the running Deployment: a default would
make the servers trust another CA.
*/}}
{{- define "ovn-ic-db.secretName" -}}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace "ovn-ic-server" -}}
{{- $name := dig "metadata" "annotations" "ovn-ic-db/tls-secret" "kube-ovn-tls" $account -}}
{{- $volumes := lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" | dig "spec" "template" "spec" "volumes" list -}}
{{- range $mount := (include "ovn-ic-db.runningContainer" . | fromJson).volumeMounts -}}
  {{- range $volumes -}}
    {{- if and (eq $mount.mountPath "/var/run/tls") (eq $mount.name .name) }}{{ $name = dig "secret" "secretName" $name . }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- include "ovn-ic-db.text" .Values.tlsSecret | trim | default $name -}}
{{- end -}}

{{/* "true" if the servers get ENABLE_SSL=true. */}}
{{- define "ovn-ic-db.hasTls" -}}
{{- $variables := include "ovn-ic-db.inheritedVariables" . | fromJsonArray -}}
{{- if eq (include "ovn-ic-db.tlsState" (dict "env" $variables)) "on" }}true{{ end -}}
{{- end -}}

{{/*
The items of the secret's volume as a JSON list. They give cert-manager's files the names that the server expects, and a file
that has such a name already is preferred. The list is empty if the secret can be mounted as it is.

If Helm cannot see the secret, as in `helm template` or before it is issued, both names are listed for each file. The volume
is optional, so the kubelet skips the missing one, but Kubernetes warns of overlapping paths.
*/}}
{{- define "ovn-ic-db.secretItems" -}}
{{- $name := include "ovn-ic-db.secretName" . -}}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict -}}
{{- $isRenamed := and (not $data) (ne $name "kube-ovn-tls") -}}
{{- $items := list -}}
{{- range list
  (dict "file" "key" "other" "tls.key" "variable" "OVN_IC_DB_PRIVATE_KEY")
  (dict "file" "cert" "other" "tls.crt" "variable" "OVN_IC_DB_CERTIFICATE")
  (dict "file" "cacert" "other" "ca.crt" "variable" "OVN_IC_DB_CA_CERT") -}}
  {{- $path := get ($.Values.env | default dict) .variable | include "ovn-ic-db.text" | trim | default (print "/var/run/tls/" .file) -}}
  {{- $own := dict "key" (base $path) "path" (base $path) -}}
  {{- $renamed := dict "key" .other "path" .file -}}
  {{- if ne (dir $path) "/var/run/tls" -}}
    {{- /* The value env names a file outside of the secret. */ -}}
  {{- else if or (ne (base $path) .file) (get $data .file) -}}
    {{- $items = append $items $own -}}
  {{- else if get $data .other -}}
    {{- $items = append $items $renamed -}}
    {{- $isRenamed = true -}}
  {{- else if and $data $.Values.tlsSecret (include "ovn-ic-db.hasTls" $) -}}
    {{- fail (printf "tlsSecret: the secret %s has neither %s nor %s, so the servers would not start: add that file to it" $name .file .other) -}}
  {{- else -}}
    {{- $items = concat $items (list $renamed $own) -}}
  {{- end -}}
{{- end -}}
{{- ternary (uniq $items) list $isRenamed | toJson -}}
{{- end -}}
