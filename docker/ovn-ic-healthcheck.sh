#!/bin/bash
# The command that Kube-OVN runs as both its liveness and its readiness probe. A node that is waiting for the rest of
# its cluster passes, because restarting it would not help.
exec ovn-ic-db health --may-wait "$@"
