{{- $addresses := include "ovn-ic-db.addresses" . | splitList "," }}
{{- $nodeNames := include "ovn-ic-db.nodeNames" . | splitList "," | compact }}
{{- include "ovn-ic-db.refuseOldContainers" . }}
{{- $single := eq (len $addresses) 1 }}
{{- $further := .Values.env | default dict }}
{{- $inherited := include "ovn-ic-db.inheritedVariables" . }}
{{- $keepsPlaintext := include "ovn-ic-db.keepsPlaintext" . | default "false" | quote }}
{{- $secret := include "ovn-ic-db.secretName" . | quote }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    # Helm reads this if the Deployment is missing, as after a failed upgrade that had to replace all pods at once.
    ovn-ic-db/variables: {{ toYaml $inherited | nindent 6 | trim }}
    ovn-ic-db/keeps-plaintext: {{ $keepsPlaintext }}
    ovn-ic-db/tls-secret: {{ $secret }}
---
# The server labels its own pod with what it leads. A Role cannot name the pods of a Deployment, so this one allows reading
# and changing every pod of the namespace. The ValidatingAdmissionPolicy, where it is installed, narrows the changes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: ovn-ic-server
subjects:
  - kind: ServiceAccount
    name: ovn-ic-server
    namespace: {{ .Release.Namespace | quote }}
---
# Two of three nodes are a majority: drained one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: ovn-ic-server
---
# Kube-OVN's plugin for `kubectl` looks for pods of this name.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ovn-ic-server
  namespace: {{ .Release.Namespace | quote }}
  annotations:
    # Whether the chart has set OVN_IC_DB_PLAINTEXT for the zones of earlier servers. Upgrades inherit that.
    ovn-ic-db/keeps-plaintext: {{ $keepsPlaintext }}
  {{- if $single }}
    # An upgrade to a cluster checks that this node creates it.
    ovn-ic-db/address: {{ first $addresses | quote }}
  {{- end }}
spec:
  replicas: {{ len $addresses }}
  # One pod at a time, so that the cluster keeps its quorum.
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  selector:
    matchLabels:
      app: ovn-ic-server
  template:
    metadata:
      labels:
        app: ovn-ic-server
        component: network
        type: infra
      {{- if include "ovn-ic-db.movingTag" . }}
      annotations:
        # The tag does not show a new image, so each upgrade replaces the pods.
        ovn-ic-db/release: {{ printf "%s-%d" .Chart.Version (int .Release.Revision) | quote }}
      {{- end }}
    spec:
      serviceAccountName: ovn-ic-server
      automountServiceAccountToken: true
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      priorityClassName: system-cluster-critical
      hostNetwork: true
      # A Service's variables could have the names of settings.
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
        {{- if not $nodeNames }}
        # Only the hosts of the databases may have this label. With other masters, name the nodes instead (nodeNames).
        kube-ovn/role: master
        {{- end }}
      tolerations:
        - effect: NoSchedule
          operator: Exists
        - effect: NoExecute
          operator: Exists
        - key: CriticalAddonsOnly
          operator: Exists
      affinity:
        {{- with $nodeNames }}
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              {{- range . }}
              - matchFields: [{key: metadata.name, operator: In, values: [{{ quote . }}]}]
              {{- end }}
        {{- end }}
        # Never two members of a cluster on one host.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: ovn-ic-server
      securityContext:
        # As in Kube-OVN's pods. Under SELinux, a container's usual type may not use the host's directories.
        seLinuxOptions:
          type: spc_t
          level: s0
        seccompProfile:
          type: RuntimeDefault
      initContainers:
        # As in Kube-OVN's pods. An unprivileged ovn-central exits if one of the files belongs to another user.
        - name: hostpath-init
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ include "ovn-ic-db.pullPolicy" . | quote }}
          command: ["chown", "-R", "65534:65534", "/etc/ovn", "/var/run/ovn", "/var/log/ovn"]
          securityContext:
            # Kube-OVN's Deployment says true, which would stay when the chart takes it over.
            privileged: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
              add: ["CHOWN", "DAC_READ_SEARCH"]
          volumeMounts:
            - name: host-config-ovn
              mountPath: /etc/ovn
            - name: host-run-ovn
              mountPath: /var/run/ovn
            - name: host-log-ovn
              mountPath: /var/log/ovn
      containers:
        - name: ovn-ic-server
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ include "ovn-ic-db.pullPolicy" . | quote }}
          command: ["ovn-ic-db", "run"]
          securityContext:
            privileged: false
            # Kube-OVN's pods can give the directories to root at any time, and Kubernetes grants capabilities only to root.
            # The server gives each new file to the owner of its directory.
            runAsUser: 0
            runAsGroup: 65534
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
              add: ["CHOWN", "DAC_OVERRIDE", "FOWNER"]
          env:
            {{- if not $single }}
            # The hosts' addresses, the same list on each; the first one creates the cluster.
            - name: NODE_IPS
              value: {{ join "," $addresses | quote }}
            {{- end }}
            {{- with fromJsonArray $inherited }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
            {{- if not (hasKey $further "OVN_LEADER_PROBE_INTERVAL") }}
            - name: OVN_LEADER_PROBE_INTERVAL
              value: "5"
            {{- end }}
            {{- if not $single }}
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            {{- end }}
            - name: POD_IPS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIPs
            {{- if not (hasKey $further "OVN_IC_DB_HTTP") }}
            # /metrics, /healthz and /readyz, for a Prometheus that is elsewhere.
            - name: OVN_IC_DB_HTTP
              value: {{ printf "%s:6649" (ternary (first $addresses) "$(POD_IP)" $single) | quote }}
            {{- end }}
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            {{- with include "ovn-ic-db.furtherVariables" . }}
            {{- trim . | nindent 12 }}
            {{- end }}
          ports:
            - name: northbound
              containerPort: 6645
            - name: southbound
              containerPort: 6646
            - name: nb-raft
              containerPort: 6647
            - name: sb-raft
              containerPort: 6648
            - name: http
              containerPort: 6649
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          readinessProbe:
            exec:
              # An upgrade continues when this node serves both databases and knows their leaders.
              command: ["ovn-ic-db", "health"]
            periodSeconds: 15
            timeoutSeconds: 6
          livenessProbe:
            exec:
              command: ["ovn-ic-db", "health", "--alive"]
            initialDelaySeconds: 30
            periodSeconds: 15
            failureThreshold: 5
            timeoutSeconds: 6
          volumeMounts:
            - name: host-config-ovn
              mountPath: /etc/ovn
            - name: host-backups
              mountPath: /var/backups
            - name: host-run-ovn
              mountPath: /var/run/ovn
            - name: host-log-ovn
              mountPath: /var/log/ovn
            - name: kube-ovn-tls
              mountPath: /var/run/tls
              readOnly: true
      volumes:
        - name: host-config-ovn
          hostPath:
            path: /etc/origin/ovn
            type: DirectoryOrCreate
        # ovn-central would set mode 600 on a subdirectory of /etc/origin/ovn.
        - name: host-backups
          hostPath:
            path: /var/lib/ovn-ic-db/backups
            type: DirectoryOrCreate
        - name: host-run-ovn
          hostPath:
            path: /run/ovn
            type: DirectoryOrCreate
        - name: host-log-ovn
          hostPath:
            path: /var/log/ovn
            type: DirectoryOrCreate
        - name: kube-ovn-tls
          secret:
            secretName: {{ $secret }}
            optional: true
            {{- with include "ovn-ic-db.secretItems" . | fromJsonArray }}
            items:
              {{- toYaml . | nindent 14 }}
            {{- end }}
