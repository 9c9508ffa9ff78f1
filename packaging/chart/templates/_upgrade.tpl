{{/*
Compares an upgrade with the running Deployment. Fails if the new nodes would cost the data or the quorum. The result is
"true" if the pods must be replaced all at once.
*/}}
{{- define "ovn-ic-db.needsRestart" -}}
{{- $live := dict -}}
{{- if .Release.IsUpgrade -}}
  {{- $live = lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" -}}
{{- end -}}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live) .Release.Name -}}
  {{- $wanted := list -}}
  {{- range include "ovn-ic-db.addresses" . | splitList "," -}}
    {{- $wanted = append $wanted (include "ovn-ic-db.comparable" .) -}}
  {{- end -}}
  {{- $variables := dict -}}
  {{- range (include "ovn-ic-db.runningContainer" . | fromJson).env -}}
    {{- $_ := set $variables .name (.value | default "") -}}
  {{- end -}}
  {{- if hasKey $variables "NODE_IPS" -}}
    {{- $ready := dig "status" "readyReplicas" 0 $live | int -}}
    {{- $members := splitList "," $variables.NODE_IPS -}}
    {{- $dropped := list -}}
    {{- range $members -}}
      {{- if not (has (include "ovn-ic-db.comparable" .) $wanted) }}{{ $dropped = append $dropped . }}{{ end -}}
    {{- end -}}
    {{- /* A member without a pod still counts for the majority. The pod of a removed member is not ready. */ -}}
    {{- if and $dropped (gt $ready (sub (len $members) (len $dropped))) -}}
      {{- fail (printf "nodes: the cluster would lose its quorum without %s: run `ovn-ic-db cluster remove ADDRESS` first, and wait until the pod there is not ready; each new node needs `ovn-ic-db cluster add ADDRESS`" (join ", " $dropped)) -}}
    {{- end -}}
    {{- if and (gt (len $wanted) 1) (le (mul 2 $ready) (int $live.spec.replicas)) }}true{{ end -}}
  {{- else if gt (len $wanted) 1 -}}
    {{- /* Releases without the annotation have the address in this variable. */ -}}
    {{- $address := dig "metadata" "annotations" "ovn-ic-db/address" (get $variables "OVN_IC_DB_HTTP" | trimSuffix ":6649") $live -}}
    {{- if ne (include "ovn-ic-db.comparable" $address) (first $wanted) -}}
      {{- fail (printf "nodes: put %s first: it has the databases, and the first node creates the cluster from its own" $address) -}}
    {{- end -}}
    true
  {{- end -}}
{{- end -}}
{{- end -}}
