services:
  broker:
    image: rabbitmq:3
    container_name: rabbitmq
    restart: always
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: ${PASSWORD:?}
    volumes: ["data:/var/lib/rabbitmq"]
    x-cluster:
      Route: tcp://:5672 allow=${CLIENTS:?}

volumes:
  data:
