services:
  server:
    image: gitea/gitea:1.25
    restart: always
    environment:
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__server__ROOT_URL: https://app.example.test/
      GITEA__server__SSH_DOMAIN: app.example.test
      GITEA__server__SSH_PORT: "2222"
    volumes: ["data:/data"]
    x-cluster:
      Route:
        - app.example.test port=3000
        - tcp://:2222 port=22

volumes:
  data:
