{{- /* `--reuse-values` leaves out values that are newer than the release, so only false turns this off. */}}
{{- if and (ne (toString .Values.admissionPolicy) "false") (semverCompare ">=1.30-0" .Capabilities.KubeVersion.Version) }}
---
# Narrows the Role: a server may change the two leader labels of its own pod, and nothing else. Needs Kubernetes 1.30.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-ic-server.{{ .Release.Namespace }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["v1"]
        operations: ["UPDATE"]
        resources: ["pods"]
  matchConditions:
    - name: by-a-server
      expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:ovn-ic-server'
  variables:
    - name: leaders
      expression: "['ovn-ic-nb-leader', 'ovn-ic-sb-leader']"
    - name: before
      expression: oldObject.metadata.?labels.orValue({})
    - name: after
      expression: object.metadata.?labels.orValue({})
  validations:
    # The token in a pod names that pod. One that an administrator has made names none, and counts for all servers.
    - message: ovn-ic-server may change only its own pod
      expression: >-
        oldObject.spec.?serviceAccountName.orValue('') == 'ovn-ic-server' &&
        request.userInfo.?extra[?'authentication.kubernetes.io/pod-name'].orValue([]).all(name, name == request.name)
    - message: ovn-ic-server may change only the labels ovn-ic-nb-leader and ovn-ic-sb-leader
      expression: >-
        object.spec == oldObject.spec &&
        object.metadata.?annotations == oldObject.metadata.?annotations &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
        variables.before.all(key, key in variables.leaders || key in variables.after) &&
        variables.after.all(key, key in variables.leaders || variables.before[?key] == variables.after[?key])
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-ic-server.{{ .Release.Namespace }}
spec:
  policyName: ovn-ic-server.{{ .Release.Namespace }}
  validationActions: ["Deny"]
{{- end }}
