# A sample in the layout of a corpus: one directory for each repository, and list.txt beside them.
services:
  wiki:
    image: wiki:1
    environment: {DATABASE: db}
    depends_on: [db]
    labels:
      - traefik.enable=true
      - traefik.http.routers.wiki.rule=Host(`wiki.example.test`)
      - traefik.http.routers.wiki.middlewares=office
      - traefik.http.middlewares.office.ipallowlist.sourcerange=192.0.2.0/24
      - traefik.http.services.wiki.loadbalancer.server.port=8080
  db:
    image: db:1
    volumes: ["data:/data"]
volumes:
  data:
