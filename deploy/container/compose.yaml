# Three nodes and a worker on one machine: docker compose -f deploy/container/compose.yaml up -d
# The first start creates certificates in the volume `certificates`, and passphrases in the volume
# `secrets`. Back up the latter: the records cannot be read without it. The AWS endpoint is
# https://localhost:4567.
name: sluice
x-node: &node
  image: sluice
  restart: unless-stopped
  stop_grace_period: 45s
  environment: &environment
    SLUICE_CERTS: /var/lib/sluice/certs
    SLUICE_CLUSTER: 1=node-1:4570,2=node-2:4570,3=node-3:4570

services:
  node-1:
    <<: *node
    hostname: node-1
    environment: {<<: *environment, SLUICE_NODE_ID: 1}
    volumes:
      - data-1:/var/lib/sluice
      - certificates:/var/lib/sluice/certs
      - secrets:/var/lib/sluice/secrets
      - worker-certificate:/var/lib/sluice/worker
    ports: ["127.0.0.1:4567:4567", "127.0.0.1:4571:4571"]
  node-2:
    <<: *node
    hostname: node-2
    environment: {<<: *environment, SLUICE_NODE_ID: 2}
    volumes:
      - data-2:/var/lib/sluice
      - certificates:/var/lib/sluice/certs
      - secrets:/var/lib/sluice/secrets
  node-3:
    <<: *node
    hostname: node-3
    environment: {<<: *environment, SLUICE_NODE_ID: 3}
    volumes:
      - data-3:/var/lib/sluice
      - certificates:/var/lib/sluice/certs
      - secrets:/var/lib/sluice/secrets
  worker:
    image: sluice-worker
    restart: unless-stopped
    init: true
    stop_grace_period: 16m # a running call of a function may last 15 minutes
    environment:
      SLUICE_CERTS: /var/lib/sluice/certs
      SLUICE_WORKER_ENDPOINTS: node-1:4570,node-2:4570,node-3:4570
    healthcheck:
      test: ["CMD", "curl", "-fsS", "--noproxy", "*", "http://127.0.0.1:4573/health/ready"]
      interval: 5s
      start_period: 2m
    volumes: ["worker-certificate:/var/lib/sluice/certs:ro"]

volumes:
  certificates:
  secrets:
  worker-certificate:
  data-1:
  data-2:
  data-3:
