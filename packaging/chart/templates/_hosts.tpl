{{/* An address without the brackets, spaces and quotation marks that it may come with. */}}
{{- define "ovn-ic-db.bare" -}}
{{- regexReplaceAll "[\\s\\x{feff}\"'\\[\\]]" . "" -}}
{{- end -}}

{{/* One spelling of an address, for comparisons: IPv6 in lower case, with all eight groups and no leading zeros. */}}
{{- define "ovn-ic-db.comparable" -}}
{{- $address := include "ovn-ic-db.bare" . | lower -}}
{{- if contains "::" $address -}}
  {{- $zeros := sub 8 (splitList ":" $address | compact | len) | max 0 | int -}}
  {{- $address = replace "::" (printf ":%s" (repeat $zeros "0:")) $address | trimAll ":" -}}
{{- end -}}
{{- regexReplaceAll "(^|:)0+([0-9a-f])" $address "${1}${2}" -}}
{{- end -}}

{{/* The addresses of the value nodes, separated by commas. */}}
{{- define "ovn-ic-db.addresses" -}}
{{- if not .Values.nodes -}}
  {{- fail "set nodes to the addresses of the hosts: --set 'nodes={192.168.65.3,192.168.65.4,192.168.65.5}'" -}}
{{- end -}}
{{- $addresses := list -}}
{{- $seen := dict -}}
{{- range .Values.nodes -}}
  {{- $address := include "ovn-ic-db.bare" . -}}
  {{- if not (regexMatch "^([0-9]{1,3}(\\.[0-9]{1,3}){3}|([0-9a-fA-F]{0,4}:){2,7}[0-9a-fA-F.]*)$" $address) -}}
    {{- fail (printf "nodes: %q is not an IP address" .) -}}
  {{- end -}}
  {{- $key := include "ovn-ic-db.comparable" $address -}}
  {{- if hasKey $seen $key -}}
    {{- fail (printf "nodes: %s and %s are the same address" (get $seen $key) $address) -}}
  {{- end -}}
  {{- $_ := set $seen $key $address -}}
  {{- $addresses = append $addresses $address -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end -}}

{{/*
The names of the Kubernetes nodes that have these addresses, separated by commas. The scheduler cannot match addresses.
Empty if the names are neither given nor can be looked up, as in `helm template`.
*/}}
{{- define "ovn-ic-db.nodeNames" -}}
{{- $addresses := include "ovn-ic-db.addresses" . | splitList "," -}}
{{- $names := list -}}
{{- if .Values.nodeNames -}}
  {{- range .Values.nodeNames -}}
    {{- $names = append $names (include "ovn-ic-db.text" . | trim | lower) -}}
  {{- end -}}
  {{- if ne (uniq $names | len) (len $addresses) -}}
    {{- fail (printf "nodeNames must have one name for each address of nodes: %s for %s" (join "," $names) (join "," $addresses)) -}}
  {{- end -}}
{{- else -}}
  {{- with (lookup "v1" "Node" "" "").items -}}
    {{- $nodes := . -}}
    {{- range $addresses -}}
      {{- $names = append $names (include "ovn-ic-db.nodeName" (dict "address" . "nodes" $nodes "cluster" (gt (len $addresses) 1))) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- join "," $names -}}
{{- end -}}

{{/* The name of the one among .nodes that has .address. */}}
{{- define "ovn-ic-db.nodeName" -}}
{{- $wanted := include "ovn-ic-db.comparable" .address -}}
{{- $found := dict -}}
{{- range $node := .nodes -}}
  {{- $own := list -}}
  {{- range $type := list "InternalIP" "ExternalIP" -}}
    {{- range dig "status" "addresses" list $node -}}
      {{- if eq .type $type }}{{ $own = append $own .address }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- range $own -}}
    {{- if eq (include "ovn-ic-db.comparable" .) $wanted }}{{ $_ := set $found $node.metadata.name (first $own) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- if not $found -}}
  {{- fail (printf "nodes: no Kubernetes node has the address %s: see `kubectl get nodes -o wide`, or set nodeNames" .address) -}}
{{- else if gt (len $found) 1 -}}
  {{- fail (printf "nodes: several Kubernetes nodes have the address %s (%s): set nodeNames" .address (keys $found | sortAlpha | join ", ")) -}}
{{- end -}}
{{- range $name, $podAddress := $found -}}
  {{- /* A member takes its address from POD_IP, which on the host's network is the first address of the node. */ -}}
  {{- if and $.cluster (ne (include "ovn-ic-db.comparable" $podAddress) $wanted) -}}
    {{- fail (printf "nodes: use %s instead of %s, as that is the address of pods on the network of %s" $podAddress $.address $name) -}}
  {{- end -}}
  {{- $name -}}
{{- end -}}
{{- end -}}
