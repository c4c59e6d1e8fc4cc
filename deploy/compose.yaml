# A development stack without authentication. Its ports are published on loopback only.
# For weir produce, consume and topics on the host, set WEIR_KAFKA=127.0.0.1:9092.
name: weir
services:
  weir:
    build: ..
    command:
      - server
      - --listen=0.0.0.0:8088
      - --data-plane=0.0.0.0:8089
      - --insecure-listen
      - --allowed-hosts=weir # with localhost; refusing other names prevents DNS rebinding
      - --kafka=kafka:19092
      - --redis=redis:6379
    ports: ["127.0.0.1:8088:8088", "127.0.0.1:8089:8089"]
    volumes: ["weir:/data"]
    stop_grace_period: 40s
    depends_on:
      kafka: {condition: service_healthy}
      redis: {condition: service_started}
  kafka:
    image: apache/kafka:3.9.1
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: HOST://127.0.0.1:9092,INTERNAL://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["kafka:/var/lib/kafka/data"]
    healthcheck:
      test: /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --list
      interval: 10s
      retries: 12
  redis:
    image: redis:7
volumes:
  weir:
  kafka:
