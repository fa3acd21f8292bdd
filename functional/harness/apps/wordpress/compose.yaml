x-wordpress: &wordpress
  image: wordpress:6
  restart: always
  environment:
    WORDPRESS_DB_HOST: db
    WORDPRESS_DB_NAME: blog
    WORDPRESS_DB_USER: blog
    WORDPRESS_DB_PASSWORD: ${PASSWORD:?}
    WORDPRESS_CONFIG_EXTRA: define('DISABLE_WP_CRON', true);
  volumes: ["html:/var/www/html"]

services:
  web:
    <<: *wordpress
    depends_on:
      db: {condition: service_healthy}
    x-cluster: {Route: app.example.test}

  cron:
    <<: *wordpress
    user: www-data
    command: sh -c 'while sleep 15; do php wp-cron.php; done'
    init: true
    stop_signal: SIGTERM
    depends_on: [web]

  db:
    image: mariadb:10.11
    restart: always
    environment:
      MARIADB_RANDOM_ROOT_PASSWORD: "1"
      MARIADB_DATABASE: blog
      MARIADB_USER: blog
      MARIADB_PASSWORD: ${PASSWORD:?}
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: mariadb-admin ping -h 127.0.0.1 -u blog -p"$$MARIADB_PASSWORD"
      interval: 5s
      start_period: 3m

volumes:
  db:
  html:
