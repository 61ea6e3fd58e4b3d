# A cluster of three nodes on one machine, for development and tests:
#
#     docker compose -f packaging/compose.yaml up
#
# Clients on this machine connect to localhost:19092. Containers in the network laminarmq_default connect to node1:9092. Each
# listener has its own addresses, so that both kinds of clients reach all nodes. compose.secure.yaml adds TLS and logins.
#
# The console and the schema registry are at http://localhost:18080, and for containers at http://node1:8080. They need no login,
# so keep all published ports on 127.0.0.1.
name: laminarmq

x-node: &node
  image: laminarmq:0.6.0
  stop_grace_period: 2m

x-environment: &environment
  LAMINARMQ_CLUSTER: 1@node1:9094,2@node2:9094,3@node3:9094
  LAMINARMQ_LISTEN: internal://0.0.0.0:9092,external://0.0.0.0:19092
  LAMINARMQ_HTTP_API: "true"

services:
  node1:
    <<: *node
    environment:
      <<: *environment
      LAMINARMQ_NODE_ID: 1
      LAMINARMQ_ADVERTISE: internal://node1:9092,external://localhost:19092
    ports: ["127.0.0.1:19092:19092", "127.0.0.1:18080:8080"]
    volumes: ["node1:/var/lib/laminarmq"]
  node2:
    <<: *node
    environment:
      <<: *environment
      LAMINARMQ_NODE_ID: 2
      LAMINARMQ_ADVERTISE: internal://node2:9092,external://localhost:19093
    ports: ["127.0.0.1:19093:19092", "127.0.0.1:18081:8080"]
    volumes: ["node2:/var/lib/laminarmq"]
  node3:
    <<: *node
    environment:
      <<: *environment
      LAMINARMQ_NODE_ID: 3
      LAMINARMQ_ADVERTISE: internal://node3:9092,external://localhost:19094
    ports: ["127.0.0.1:19094:19092", "127.0.0.1:18082:8080"]
    volumes: ["node3:/var/lib/laminarmq"]

volumes:
  node1:
  node2:
  node3:
