# Three programs behind TCP routes, which keep their volumes on one machine.
services:
  git:
    image: gitea/gitea:1.25
    restart: always
    environment:
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__server__ROOT_URL: https://app.example.test/
      GITEA__server__SSH_DOMAIN: app.example.test
      GITEA__server__SSH_PORT: "2222"
    volumes: ["git:/data"]
    x-cluster:
      Route:
        - app.example.test port=3000
        - tcp://:2222 port=22

  db:
    image: postgres:15
    restart: always
    environment:
      POSTGRES_PASSWORD: ${PASSWORD:?}
    volumes: ["db:/var/lib/postgresql/data"]
    x-cluster:
      Route: tcp://:5432

  broker:
    image: rabbitmq:3
    restart: always
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: ${PASSWORD:?}
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +S 1:1 # one scheduler starts sooner on busy cores
    volumes: ["broker:/var/lib/rabbitmq"]
    x-cluster:
      Route: tcp://:5672

volumes:
  git:
    x-cluster: {Copies: 3}
  db:
    x-cluster: {Copies: 3}
  broker:
    x-cluster: {Copies: 3}
