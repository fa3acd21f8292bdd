services:
  server:
    x-cluster: {Route: app.example.test port=3000 confirm=always}

volumes:
  data:
    x-cluster: {Copies: 2, Backup: daily}
