# Addresses of the hosts that run the databases: one, or three for a cluster. The first one creates the cluster.
nodes: []

# Names of these hosts in Kubernetes. Helm looks them up; set them where it cannot: `helm template`, Argo CD.
nodeNames: []

# With the tag latest, each upgrade replaces the pods.
image: ovn-ic-db:latest

# If empty: Always for the tag latest of a registry, else IfNotPresent.
imagePullPolicy: ""

# Secrets for a private registry, such as [{name: my-registry}].
imagePullSecrets: []

# Number of transit switches: ts, ts1, ts2, ... If unset: as in the running Deployment, or 3 in a new installation.
# This value and tls are required where Helm cannot look at the cluster: `helm template`, Argo CD.
transitSwitches:

# Whether clients may use TLS, with the keys of tlsSecret. If unset: as in the running Deployment, or false.
tls:

# The secret with the files key, cert and cacert, or with cert-manager's tls.key, tls.crt and ca.crt.
# If unset: as in the running Deployment, or kube-ovn-tls.
tlsSecret:

# Further variables of the server, such as OVN_IC_DB_LOG_LEVEL: debug.
env: {}

# Whether a ValidatingAdmissionPolicy limits each server to the labels of its own pod, from Kubernetes 1.30 on.
admissionPolicy: true

resources:
  requests:
    cpu: 300m
    memory: 200Mi
  limits:
    cpu: "3"
    memory: 1Gi
