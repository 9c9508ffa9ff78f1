# ovn-ic-db with Docker Compose (`docker compose` takes the same words):
#
#   docker-compose -f docker/compose.yaml --profile one up -d     the host's network and folders
#   docker-compose -f docker/compose.yaml --profile three up -d   a cluster on this host, to try it out
#
# Nothing here needs a privilege. Add variables of docs/user/reference/settings.md below. From the shell come TS_NUM and
#   IMAGE    the image [ovn-ic-db:latest]
#   FOLDERS  what the host's folders begin with, for `one` [none: /etc/ovn, /var/run/ovn, /var/log/ovn]
#   SUBNET   the first three bytes of the addresses of `three` [172.30.65]

x-node: &node
  image: ${IMAGE:-ovn-ic-db:latest}
  restart: unless-stopped
  # Docker's default driver keeps the whole log.
  logging:
    driver: local
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-member: &member
  <<: *node
  profiles: [three]
  user: "65534:65534"
  # The console has the log, too.
  tmpfs: ["/var/run/ovn:uid=65534,gid=65534,mode=0755", "/var/log/ovn:uid=65534,gid=65534,mode=0755"]

x-cluster: &cluster
  # From the shell, if it is set there. A default would delete the switches beyond it.
  TS_NUM:
  NODE_IPS: ${SUBNET:-172.30.65}.11,${SUBNET:-172.30.65}.12,${SUBNET:-172.30.65}.13

services:
  one:
    <<: *node
    profiles: [one]
    network_mode: host
    environment:
      TS_NUM:
    volumes:
      - ${FOLDERS:-}/etc/ovn:/etc/ovn
      - ${FOLDERS:-}/var/run/ovn:/var/run/ovn
      - ${FOLDERS:-}/var/log/ovn:/var/log/ovn

  node1:
    <<: *member
    environment:
      <<: *cluster
      LOCAL_IP: ${SUBNET:-172.30.65}.11
    networks:
      nodes:
        ipv4_address: ${SUBNET:-172.30.65}.11
    volumes: ["node1:/etc/ovn"]

  node2:
    <<: *member
    environment:
      <<: *cluster
      LOCAL_IP: ${SUBNET:-172.30.65}.12
    networks:
      nodes:
        ipv4_address: ${SUBNET:-172.30.65}.12
    volumes: ["node2:/etc/ovn"]

  node3:
    <<: *member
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
