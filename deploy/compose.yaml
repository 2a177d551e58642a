# Three nodes of one mesh. First run: echo "QUORATE_NETWORK_KEY=$(quorate keygen --network)" > deploy/.env
# Then: docker compose -f deploy/compose.yaml up
name: quorate

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Containerfile
  # All nodes have the same bootstrap list. They found the mesh once a majority of them runs.
  entrypoint: quorate up --listen 0.0.0.0:4700 --metrics 0.0.0.0:9464 --bootstrap node-1:4700 node-2:4700 node-3:4700
  environment:
    QUORATE_NETWORK_KEY: ${QUORATE_NETWORK_KEY:?Make one with 'quorate keygen --network'}
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:9464/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
    interval: 10s
    start_period: 30s
  restart: unless-stopped
  # Gives the node time to move its agents to other nodes.
  stop_grace_period: 1m

services:
  node-1:
    <<: *node
    hostname: node-1
    command: --name node-1
    volumes: [node-1:/data]
  node-2:
    <<: *node
    hostname: node-2
    command: --name node-2
    volumes: [node-2:/data]
  node-3:
    <<: *node
    hostname: node-3
    command: --name node-3
    volumes: [node-3:/data]

volumes:
  node-1:
  node-2:
  node-3:
