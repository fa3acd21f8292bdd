services:
  prometheus:
    x-cluster: {Route: app.example.test confirm=always}

volumes:
  data:
    x-cluster: {Copies: 2, Backup: daily}
