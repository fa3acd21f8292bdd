x-app: &app
  image: orders:1 # your own: Python with Flask, gunicorn, Celery, redis and psycopg2
  restart: always
  environment:
    PGHOST: db
    PGUSER: postgres
    PGPASSWORD: ${PASSWORD:?}
  volumes: ["./orders.py:/app/orders.py:ro"]
  depends_on:
    migrate: {condition: service_completed_successfully}
    queue: {condition: service_healthy}

services:
  web:
    <<: *app
    deploy: {replicas: 2}
    x-cluster: {Route: app.example.test}

  worker:
    <<: *app
    command: python3 -m celery -A orders:tasks worker --concurrency 1 --without-mingle --without-gossip

  migrate:
    <<: *app
    command: python3 orders.py
    restart: "no"
    depends_on:
      db: {condition: service_healthy}

  db:
    image: postgres:15
    restart: always
    environment:
      POSTGRES_PASSWORD: ${PASSWORD:?}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 5s, start_period: 2m}
    x-cluster:
      Route: tcp://:5432 allow=${CLIENTS:?}

  queue:
    image: redis:7
    command: --appendonly yes --appendfsync always
    restart: always
    volumes: ["queue:/data"]
    healthcheck: {test: redis-cli -e ping, interval: 5s}

volumes:
  db:
  queue:
