# Three nodes and two sample backends in containers, using the image built from packaging/docker/Dockerfile:
#
#   docker compose -f cluster-configs/compose/compose.yaml up
#   curl http://127.0.0.1:8081/        # also 8082, 8083: any node
#   docker compose -f cluster-configs/compose/compose.yaml exec gw1 gwnode status
#   docker compose -f cluster-configs/compose/compose.yaml up --scale web=4
#   docker compose -f cluster-configs/compose/compose.yaml kill gw1
#
# Containers on one host need no virtual address: each node is published on its own port. The containers reach each
# other by service name.
x-node: &node
  image: gwnode
  # For the health check.
  environment: { GWNODE_ADMIN: "unix:/var/lib/gwnode/admin.sock" }
  restart: always
  stop_grace_period: 40s

services:
  gw1:
    <<: *node
    ports: ["127.0.0.1:8081:8080"]
    volumes:
      - ./gw1.json5:/etc/gwnode/node.json5:ro
      - ./gateway.json5:/etc/gwnode/gateway.json5:ro
      - data1:/var/lib/gwnode
  gw2:
    <<: *node
    ports: ["127.0.0.1:8082:8080"]
    volumes:
      - ./gw2.json5:/etc/gwnode/node.json5:ro
      - ./gateway.json5:/etc/gwnode/gateway.json5:ro
      - data2:/var/lib/gwnode
  gw3:
    <<: *node
    ports: ["127.0.0.1:8083:8080"]
    volumes:
      - ./gw3.json5:/etc/gwnode/node.json5:ro
      - ./gateway.json5:/etc/gwnode/gateway.json5:ro
      - data3:/var/lib/gwnode
  web:
    image: gwnode
    command: [demo-backend, --listen, "0.0.0.0:8080", --name, web]
    # The image's health check asks a node.
    healthcheck: { disable: true }
    deploy: { replicas: 2 }

volumes: { data1: {}, data2: {}, data3: {} }
