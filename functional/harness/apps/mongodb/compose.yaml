services:
  db:
    image: mongo:8
    restart: always
    volumes: ["data:/data/db"]

volumes:
  data:
