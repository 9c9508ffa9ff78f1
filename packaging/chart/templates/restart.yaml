{{- /*
A Deployment replaces the next pod only when the last one is ready, and a member is ready only with a quorum. That keeps
the quorum of a healthy cluster, but never ends if there is none: after a wrong image, or from one node to three.

Only then this hook deletes the Deployment, and the upgrade creates it again with all pods at once. Helm deletes whatever has
a hook's name, and then the hook, so it needs neither an image nor permissions. Another `strategy` would stay in the
release, where `helm rollback` or `kubectl rollout restart` would later apply it to a healthy cluster.
*/}}
{{- if include "ovn-ic-db.needsRestart" . }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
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
