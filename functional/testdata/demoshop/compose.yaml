name: shop

services:
  web:
    image: shop:${SHOP_VERSION:-1}
    restart: always
    environment:
      PGHOST: db
      PGPASSWORD: ${DB_PASSWORD}
    depends_on:
      migrate:
        condition: service_completed_successfully
    healthcheck:
      test: busybox wget -q -O /dev/null http://127.0.0.1:8080/health
      interval: 2s
      start_period: 1m
    deploy:
      replicas: 3
      update_config:
        monitor: 1s
    x-cluster:
      Route: shop.example.org

  migrate:
    image: shop:${SHOP_VERSION:-1}
    command: php /app/migrate.php
    environment:
      PGHOST: db
      PGPASSWORD: ${DB_PASSWORD}
    depends_on:
      db:
        condition: service_healthy

  db:
    image: postgres
    restart: always
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    volumes:
      - data:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready -q -h 127.0.0.1
      interval: 2s
      start_period: 2m

volumes:
  data:
    x-cluster:
      Copies: ${SHOP_COPIES:-2}
