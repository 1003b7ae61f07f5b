# Adds Kafka's protocol to compose.yaml:
#   docker compose -f deploy/container/compose.yaml -f deploy/container/compose.kafka.yaml up -d
# Clients on the host start at 127.0.0.1:9092, and those in the containers' network at node-1:19092.
x-kafka: &kafka
  SLUICE_KAFKA: 0.0.0.0:9092
  SLUICE_KAFKA_LISTENERS: CONTAINERS://0.0.0.0:19092

services:
  node-1:
    environment:
      <<: *kafka
      SLUICE_KAFKA_ADVERTISE: 127.0.0.1:9092
      SLUICE_KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-1:19092
    ports: ["127.0.0.1:9092:9092"]
  node-2:
    environment:
      <<: *kafka
      SLUICE_KAFKA_ADVERTISE: 127.0.0.1:9093
      SLUICE_KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-2:19092
    ports: ["127.0.0.1:9093:9092"]
  node-3:
    environment:
      <<: *kafka
      SLUICE_KAFKA_ADVERTISE: 127.0.0.1:9094
      SLUICE_KAFKA_ADVERTISED_LISTENERS: CONTAINERS://node-3:19092
    ports: ["127.0.0.1:9094:9092"]
