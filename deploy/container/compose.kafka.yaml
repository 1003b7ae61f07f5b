# Adds Kafka's protocol to compose.yaml, for clients on the host. They start at 127.0.0.1:9092.
#   docker compose -f deploy/container/compose.yaml -f deploy/container/compose.kafka.yaml up -d
# For clients in the containers' network instead, remove SLUICE_KAFKA_ADVERTISE and use node-1:9092.
services:
  node-1:
    environment: {SLUICE_KAFKA: "0.0.0.0:9092", SLUICE_KAFKA_ADVERTISE: "127.0.0.1:9092"}
    ports: ["127.0.0.1:9092:9092"]
  node-2:
    environment: {SLUICE_KAFKA: "0.0.0.0:9092", SLUICE_KAFKA_ADVERTISE: "127.0.0.1:9093"}
    ports: ["127.0.0.1:9093:9092"]
  node-3:
    environment: {SLUICE_KAFKA: "0.0.0.0:9092", SLUICE_KAFKA_ADVERTISE: "127.0.0.1:9094"}
    ports: ["127.0.0.1:9094:9092"]
