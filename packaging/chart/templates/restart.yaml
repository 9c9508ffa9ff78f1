{{- /*
A Deployment replaces the next pod only when the last one is ready, and a member is ready only with a quorum. That keeps
the quorum of a healthy cluster, but never ends if there is none: after a wrong image, or from one node to three.

Only then this hook deletes the Deployment, and the upgrade creates it again with all pods at once. Helm deletes whatever has
a hook's name, and then the hook, so it needs neither an image nor permissions. Another `strategy` would stay in the
release, where `helm rollback` or `kubectl rollout restart` would later apply it to a healthy cluster.
*/}}
{{- $addresses := include "ovn-ic-db.addresses" . | splitList "," }}
{{- $live := dict }}
{{- if and .Release.IsUpgrade (gt (len $addresses) 1) }}
  {{- $live = lookup "apps/v1" "Deployment" .Release.Namespace "ovn-ic-server" }}
{{- end }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $live) .Release.Name }}
{{- $variables := dict }}
{{- range (first $live.spec.template.spec.containers).env }}
  {{- $_ := set $variables .name .value }}
{{- end }}
{{- $standalone := not (hasKey $variables "NODE_IPS") }}
{{- if $standalone }}
  {{- /* Releases without the annotation have the address in this variable. */}}
  {{- $address := dig "metadata" "annotations" "ovn-ic-db/address" (get $variables "OVN_IC_DB_HTTP" | trimSuffix ":6649") $live }}
  {{- if ne (include "ovn-ic-db.comparable" $address) (include "ovn-ic-db.comparable" (first $addresses)) }}
    {{- fail (printf "nodes: put %s first: it has the databases, and the first node creates the cluster from its own" $address) }}
  {{- end }}
{{- end }}
{{- if or $standalone (le (mul 2 (dig "status" "readyReplicas" 0 $live)) (int64 $live.spec.replicas)) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  replicas: 0
  selector:
    matchLabels:
      app: ovn-ic-server
  template:
    metadata:
      labels:
        app: ovn-ic-server
    spec:
      containers:
        - name: none
          image: none
{{- end }}
{{- end }}
