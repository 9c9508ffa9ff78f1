# Three nodes of ovn-ic-db on the hosts' network, in place of Kube-OVN's ovn-ic-server.
# Before `kubectl apply -f`: set TS_NUM, set NODE_IPS to the addresses of the three hosts, label these hosts
# kube-ovn/role=master, and let them have the image. docs/user/reference/packaging.md says more.
#
# Generated from packaging/chart: UPDATE_EXPECT=1 cargo test -p ovn-ic-db-tests helm_chart::manifest
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-ic-server
  namespace: "kube-system"
  annotations:
    # Helm reads this if the Deployment is missing, as after a failed upgrade that had to replace all pods at once.
    ovn-ic-db/variables: '[{"name":"TS_NUM","value":"3"},{"name":"ENABLE_SSL","value":"false"}]'
    ovn-ic-db/keeps-plaintext: "false"
    ovn-ic-db/tls-secret: "kube-ovn-tls"
---
# The server labels its own pod with what it leads. A Role cannot name the pods of a Deployment, so this one allows reading
# and changing every pod of the namespace. The ValidatingAdmissionPolicy, where it is installed, narrows the changes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovn-ic-server
  namespace: "kube-system"
rules:
  - apiGroups: [""]
    resources: ["pods"]
    verbs: ["get", "patch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-ic-server
  namespace: "kube-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: ovn-ic-server
subjects:
  - kind: ServiceAccount
    name: ovn-ic-server
    namespace: "kube-system"
---
# Two of three nodes are a majority: drained one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ovn-ic-server
  namespace: "kube-system"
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
  namespace: "kube-system"
  annotations:
    # Whether the chart has set OVN_IC_DB_PLAINTEXT for the zones of earlier servers. Upgrades inherit that.
    ovn-ic-db/keeps-plaintext: "false"
spec:
  replicas: 3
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
      annotations:
        # The tag does not show a new image, so each upgrade replaces the pods.
        ovn-ic-db/release: "1.0.0-1"
    spec:
      serviceAccountName: ovn-ic-server
      automountServiceAccountToken: true
      priorityClassName: system-cluster-critical
      hostNetwork: true
      # A Service's variables could have the names of settings.
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
        # Only the hosts of the databases may have this label. With other masters, name the nodes instead (nodeNames).
        kube-ovn/role: master
      tolerations:
        - effect: NoSchedule
          operator: Exists
        - effect: NoExecute
          operator: Exists
        - key: CriticalAddonsOnly
          operator: Exists
      affinity:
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
          image: "ovn-ic-db:latest"
          imagePullPolicy: "IfNotPresent"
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
          image: "ovn-ic-db:latest"
          imagePullPolicy: "IfNotPresent"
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
            # The hosts' addresses, the same list on each; the first one creates the cluster.
            - name: NODE_IPS
              value: "192.168.65.3,192.168.65.4,192.168.65.5"
            - name: TS_NUM
              value: "3"
            - name: ENABLE_SSL
              value: "false"
            - name: OVN_LEADER_PROBE_INTERVAL
              value: "5"
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: POD_IPS
              valueFrom:
                fieldRef:
                  fieldPath: status.podIPs
            # /metrics, /healthz and /readyz, for a Prometheus that is elsewhere.
            - name: OVN_IC_DB_HTTP
              value: "$(POD_IP):6649"
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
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
            limits:
              cpu: "3"
              memory: 1Gi
            requests:
              cpu: 300m
              memory: 200Mi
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
            secretName: "kube-ovn-tls"
            optional: true
---
# Narrows the Role: a server may change the two leader labels of its own pod, and nothing else. Needs Kubernetes 1.30.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-ic-server.kube-system
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: "kube-system"
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["v1"]
        operations: ["UPDATE"]
        resources: ["pods"]
  matchConditions:
    - name: by-a-server
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:ovn-ic-server'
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
  name: ovn-ic-server.kube-system
spec:
  policyName: ovn-ic-server.kube-system
  validationActions: ["Deny"]
