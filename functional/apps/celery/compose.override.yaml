services:
  web:
    x-cluster: {Route: app.example.test confirm=always}
  db:
    x-cluster:
      Route: tcp://:5432 allow=${CLIENTS:?} confirm=always

volumes:
  db:
    x-cluster: {Copies: 2, Backup: daily}
  queue:
    x-cluster: {Copies: 2, Backup: daily}
