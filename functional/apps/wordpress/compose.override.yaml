services:
  web:
    x-cluster: {Route: app.example.test confirm=replicated}

volumes:
  db:
    x-cluster: {Copies: 2, Backup: daily}
  html:
    x-cluster: {Copies: 2, Backup: daily}
