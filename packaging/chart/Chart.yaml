apiVersion: v2
name: ovn-ic-db
description: The OVN interconnection databases, in place of Kube-OVN's ovn-ic-server
type: application
version: 1.0.0
appVersion: 1.0.0
