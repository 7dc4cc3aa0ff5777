# A Tarn cluster of one primary and two replicas. See docs/containers.md.
#
#   export TARN_PASSWORD=... TARN_CLUSTER_SECRET=...
#   docker compose -f utils/container/compose.yaml up --wait
#
# Containers connect to tarn:6380, and the host to any of the ports 6379, 6380 and 6381.
name: tarn

x-node: &node
  build: {context: ../.., dockerfile: utils/container/Containerfile}
  restart: unless-stopped
  # Allow time for a planned failover and the final snapshot.
  stop_grace_period: 2m
  mem_limit: 1g
  command: [
    --cluster-peers, "tarn-0:6379", "tarn-1:6379", "tarn-2:6379",
    --cluster-standalone-port, "6380",
    # For a cache, add: --cluster-relaxed, "yes", --maxmemory-policy, allkeys-adaptive,
    # For replica reads, add: --cluster-standalone-replica-reads, "yes", --cluster-replica-reads, lease,
    --write-quorum, "2",
    --metrics-port, "9121",
    --maxmemory, 70%,
  ]
  environment:
    TARN_PASSWORD: ${TARN_PASSWORD:?set it to the password for clients}
    TARN_CLUSTER_SECRET: ${TARN_CLUSTER_SECRET:?set it to a random string}
  networks:
    default: {aliases: [tarn]}
  healthcheck:
    test:
      - CMD
      - bash
      - -c
      - exec 3<>/dev/tcp/127.0.0.1/9121 && printf 'GET /health/ready HTTP/1.0\r\n\r\n' >&3 && grep -q '^HTTP/1.1 200' <&3
    interval: 2s
    timeout: 2s
    start_period: 10m

services:
  tarn-0:
    <<: *node
    ports: ["127.0.0.1:6379:6380"]
    volumes: ["data-0:/data"]
  tarn-1:
    <<: *node
    ports: ["127.0.0.1:6380:6380"]
    volumes: ["data-1:/data"]
  tarn-2:
    <<: *node
    ports: ["127.0.0.1:6381:6380"]
    volumes: ["data-2:/data"]

volumes:
  data-0:
  data-1:
  data-2:
