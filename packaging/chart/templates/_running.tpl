{{/* The container ovn-ic-server of the running Deployment, as JSON. It is empty if there is none. */}}
{{- define "ovn-ic-db.runningContainer" -}}
{{- $found := dict -}}
{{- range lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" | dig "spec" "template" "spec" "containers" list -}}
  {{- if eq .name "ovn-ic-server" }}{{ $found = . }}{{ end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/* "true" if a container is one of the three that Kube-OVN's pod has after v1.17. */}}
{{- define "ovn-ic-db.isComponent" -}}
{{- if list .command .args | toJson | contains "start-ic-component.sh" }}true{{ end -}}
{{- end -}}

{{/* A variable's value without the spaces, quotation marks and capitals that the server ignores too. */}}
{{- define "ovn-ic-db.word" -}}
{{- .value | default "" | trimAll " \t\r\n\"'" | lower -}}
{{- end -}}

{{/* What a container's ENABLE_SSL says: "on", "off", or "unknown" if its value may come from another object. */}}
{{- define "ovn-ic-db.tlsState" -}}
{{- $state := ternary "off" "unknown" (empty .envFrom) -}}
{{- range .env -}}
  {{- if eq .name "ENABLE_SSL" -}}
    {{- $state = ternary "on" "off" (has (include "ovn-ic-db.word" .) (list "true" "yes" "on" "1")) -}}
    {{- if .valueFrom }}{{ $state = "unknown" }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- $state -}}
{{- end -}}

{{/*
Fails while the running pod has Kube-OVN's containers for the two databases. Helm merges containers by name, and cannot
delete those of another owner. Their ovsdb-server would share our files and ports, and tell our server to exit.

The Deployment must be paused from the patch until Helm has run, or it would roll out pods without any database.
*/}}
{{- define "ovn-ic-db.refuseOldContainers" -}}
{{- $names := list -}}
{{- $changes := list -}}
{{- $takeOnlyTls := false -}}
{{- range lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" | dig "spec" "template" "spec" "containers" list -}}
  {{- if and (ne .name "ovn-ic-server") (include "ovn-ic-db.isComponent" .) -}}
    {{- $names = append $names .name -}}
    {{- $changes = append $changes (printf `{"name":%q,"$patch":"delete"}` .name) -}}
    {{- if eq (include "ovn-ic-db.tlsState" .) "on" }}{{ $takeOnlyTls = true }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- if $names -}}
  {{- /* The patch must not delete the only sign of TLS, as it would after the chart of 0.12.0 has replaced the third container. */ -}}
  {{- $server := include "ovn-ic-db.runningContainer" . | fromJson -}}
  {{- if and $takeOnlyTls (not (and (include "ovn-ic-db.isComponent" $server) (eq (include "ovn-ic-db.tlsState" $server) "on"))) -}}
    {{- $changes = append $changes `{"name":"ovn-ic-server","env":[{"name":"ENABLE_SSL","value":"true","valueFrom":null},{"name":"OVN_IC_DB_PLAINTEXT","value":"refuse","valueFrom":null}]}` -}}
  {{- end -}}
  {{- $kubectl := printf "kubectl -n %s" .Release.Namespace -}}
  {{- fail (list
    (printf "the pod ovn-ic-server runs ovsdb-server in containers that Helm cannot remove: %s. Nothing was changed." (join ", " $names))
    "Take these steps in this order. The old pods keep serving until the last one."
    "1. Pause the Deployment, or the next step would roll out pods without a database:"
    (printf "     %s rollout pause deployment/ovn-ic-server" $kubectl)
    "2. Delete those containers:"
    (printf `     %s patch deployment/ovn-ic-server --patch '{"spec":{"template":{"spec":{"containers":[%s]}}}}'` $kubectl (join "," $changes))
    "3. Repeat this helm command, without any flag that makes it wait for the pods."
    "4. Only when that has succeeded, let the pods be replaced:"
    (printf "     %s rollout resume deployment/ovn-ic-server" $kubectl)
    "See docs/user/kubernetes.md#if-the-pod-has-three-containers"
    | join "\n") -}}
{{- end -}}
{{- end -}}
