# Tests the tunnels of a Kube-OVN zone's gateways, and sends the results to the servers. It starts no server.
# Apply it in each zone, in Kube-OVN's namespace. See docs/user/alerts.md#watch-the-tunnels.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: ovn-ic-db-publisher
  namespace: kube-system
spec:
  selector:
    matchLabels:
      app: ovn-ic-db-publisher
  template:
    metadata:
      labels:
        app: ovn-ic-db-publisher
    spec:
      nodeSelector:
        kubernetes.io/os: linux
        # Kube-OVN's controller labels the nodes of `gw-nodes`. A former gateway has the value "false".
        ovn.kubernetes.io/ic-gw: "true"
      tolerations:
        - operator: Exists
      hostNetwork: true
      automountServiceAccountToken: false
      # A Service's variables could have the names of settings.
      enableServiceLinks: false
      securityContext:
        # As in Kube-OVN's pods. Under SELinux, a container's usual type may not use the host's sockets.
        seLinuxOptions:
          type: spc_t
          level: s0
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: publisher
          image: ovn-ic-db:1.0.0
          imagePullPolicy: IfNotPresent
          # If `ic-sb-port` is not 6646, replace --host with --nb and --sb.
          command: ["ovn-ic-db", "ping", "--publish", "--host=$(HOSTS)"]
          env:
            # The servers that the zone's ovn-ic uses.
            - name: HOSTS
              valueFrom:
                configMapKeyRef:
                  name: ovn-ic-config
                  key: ic-db-host
            # The Secret turns TLS on, so that applying this file again cannot turn it off.
            - name: ENABLE_SSL
              valueFrom:
                secretKeyRef:
                  name: ovn-ic-db-publisher
                  key: ENABLE_SSL
                  optional: true
          securityContext:
            # Kubernetes grants capabilities only to root.
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
              # The first is for the packet socket. The second is for Open vSwitch's sockets, which admit only their
              # owner. From Kube-OVN v1.13 on, that is nobody, unless IPsec is enabled.
              add: ["NET_RAW", "DAC_OVERRIDE"]
          resources:
            requests:
              cpu: 20m
              memory: 32Mi
            limits:
              memory: 512Mi
          # If the host's directory is deleted and created again, only a new container sees the new one. A deleted
          # directory has no links. The probe needs the full image, and passes while Open vSwitch is merely down.
          livenessProbe:
            exec:
              command: ["sh", "-c", "test $(stat -c %h /var/run/openvswitch) != 0"]
            periodSeconds: 30
            timeoutSeconds: 10
          volumeMounts:
            # Open vSwitch replaces its sockets at each start, so their directory is mounted.
            - name: host-run-ovs
              mountPath: /var/run/openvswitch
              readOnly: true
            - name: keys
              mountPath: /var/run/tls
              readOnly: true
            # The image declares this volume for a server. The runtime would otherwise create a writable one.
            - name: no-databases
              mountPath: /etc/ovn
              readOnly: true
      volumes:
        - name: host-run-ovs
          hostPath:
            path: /run/openvswitch
            type: Directory
        - name: keys
          secret:
            secretName: ovn-ic-db-publisher
            optional: true
            defaultMode: 256
        - name: no-databases
          emptyDir: {}
