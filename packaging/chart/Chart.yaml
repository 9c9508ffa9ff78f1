apiVersion: v2
name: ovn-ic-db
description: The OVN interconnection databases, in place of Kube-OVN's ovn-ic-server
type: application
version: 0.12.0
appVersion: 0.12.0
