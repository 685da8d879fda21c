# Three nodes on one machine, for trying a cluster; see docs/operations/cluster.md.
name: tanda-cluster

x-environment: &environment
  RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-admin}
  RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:?set it to the administrator's password}
  TANDA_CLUSTER_LISTEN: "[::]:5560"
  TANDA_CLUSTER_SECRET_FILE: /run/secrets/cluster
  TANDA_CLUSTER_JOIN: node-1:5560,node-2:5560,node-3:5560

x-node: &node
  build: ..
  secrets:
    - source: cluster
      uid: "10001"
      mode: 0400
  restart: unless-stopped
  stop_grace_period: 30s
  cap_drop: [ALL]

# The first node has the default ports, and each further node adds 10. The advertised addresses
# send clients to those ports of a queue's leader.
services:
  node-1:
    <<: *node
    environment:
      <<: *environment
      TANDA_CLUSTER_ADVERTISE: node-1
      TANDA_CLUSTER_INIT: "true"
      TANDA_ADVERTISED_ADDR: 127.0.0.1:5555
      TANDA_ADVERTISED_HTTP_ADDR: 127.0.0.1:15672
    ports:
      - "127.0.0.1:5555:5555"
      - "127.0.0.1:5672:5672"
      - "127.0.0.1:5673:5673"
      - "127.0.0.1:7272:7272"
      - "127.0.0.1:15672:15672"
    volumes:
      - node-1:/var/lib/tanda
  node-2:
    <<: *node
    environment:
      <<: *environment
      TANDA_CLUSTER_ADVERTISE: node-2
      TANDA_ADVERTISED_ADDR: 127.0.0.1:5565
      TANDA_ADVERTISED_HTTP_ADDR: 127.0.0.1:15682
    ports:
      - "127.0.0.1:5565:5555"
      - "127.0.0.1:5682:5672"
      - "127.0.0.1:5683:5673"
      - "127.0.0.1:7282:7272"
      - "127.0.0.1:15682:15672"
    volumes:
      - node-2:/var/lib/tanda
  node-3:
    <<: *node
    environment:
      <<: *environment
      TANDA_CLUSTER_ADVERTISE: node-3
      TANDA_ADVERTISED_ADDR: 127.0.0.1:5575
      TANDA_ADVERTISED_HTTP_ADDR: 127.0.0.1:15692
    ports:
      - "127.0.0.1:5575:5555"
      - "127.0.0.1:5692:5672"
      - "127.0.0.1:5693:5673"
      - "127.0.0.1:7292:7272"
      - "127.0.0.1:15692:15672"
    volumes:
      - node-3:/var/lib/tanda

secrets:
  cluster:
    environment: CLUSTER_SECRET

volumes:
  node-1:
  node-2:
  node-3:
