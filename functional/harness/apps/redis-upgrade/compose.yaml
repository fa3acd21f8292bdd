# With its default settings, Redis saves few changes only when it stops.
services:
  queue:
    image: redis:7
    restart: always
    volumes: ["data:/data"]
  worker:
    image: redis:7
    command: redis-cli -h queue -r -1 -i 5 scard jobs
    init: true
    restart: always
    tmpfs: [/data]
    depends_on: [queue]

volumes:
  data:
