# A cluster of three nodes on this host, to try it out. The first start builds the image.
#
#   docker compose up -d
#   docker compose exec node1 ovn-ic-db status
#   docker compose down --volumes
#
#   IMAGE   the image [ovn-ic-db:latest]
#   TS_NUM  the number of transit switches [none: `ts` is created, and no switch is deleted]
#   SUBNET  the first three bytes of the nodes' addresses, which end in .11, .12 and .13 [172.30.65]
#
# docker/compose.yaml has these nodes for an image that exists, and a single node on the host's network.

x-node: &node
  image: ${IMAGE:-ovn-ic-db:latest}
  pull_policy: never
  restart: unless-stopped
  # Docker's default driver keeps the whole log.
  logging:
    driver: local
  user: "65534:65534"
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The console has the log, too.
  tmpfs: ["/var/run/ovn:uid=65534,gid=65534,mode=0755", "/var/log/ovn:uid=65534,gid=65534,mode=0755"]

x-cluster: &cluster
  # From the shell, if it is set there. A default would delete the switches beyond it.
  TS_NUM:
  NODE_IPS: ${SUBNET:-172.30.65}.11,${SUBNET:-172.30.65}.12,${SUBNET:-172.30.65}.13

services:
  node1:
    <<: *node
    # Only one service builds the image, as builds of one name would run side by side and conflict.
    build:
      context: .
      args: [BASE, BUILD_BASE]
    environment:
      <<: *cluster
      LOCAL_IP: ${SUBNET:-172.30.65}.11
    networks:
      nodes:
        ipv4_address: ${SUBNET:-172.30.65}.11
    volumes: ["node1:/etc/ovn"]

  node2:
    <<: *node
    depends_on: [node1]
    environment:
      <<: *cluster
      LOCAL_IP: ${SUBNET:-172.30.65}.12
    networks:
      nodes:
        ipv4_address: ${SUBNET:-172.30.65}.12
    volumes: ["node2:/etc/ovn"]

  node3:
    <<: *node
    depends_on: [node1]
    environment:
      <<: *cluster
      LOCAL_IP: ${SUBNET:-172.30.65}.13
    networks:
      nodes:
        ipv4_address: ${SUBNET:-172.30.65}.13
    volumes: ["node3:/etc/ovn"]

networks:
  nodes:
    ipam:
      config:
        - subnet: ${SUBNET:-172.30.65}.0/24

volumes:
  node1: {}
  node2: {}
  node3: {}
