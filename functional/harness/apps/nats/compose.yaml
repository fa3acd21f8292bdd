services:
  nats:
    image: nats:2.9
    command: --jetstream --store_dir /store
    restart: always
    volumes: ["store:/store"]

volumes:
  store:
