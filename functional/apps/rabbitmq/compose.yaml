services:
  broker:
    image: rabbitmq:3
    container_name: rabbitmq
    restart: always
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: ${PASSWORD:?}
    volumes: ["data:/var/lib/rabbitmq"]
    healthcheck:
      test: [CMD, bash, -c, "</dev/tcp/127.0.0.1/5672"]
      interval: 5s
      start_period: 3m
    x-cluster:
      Route: tcp://:5672 allow=${CLIENTS:?}

volumes:
  data:
