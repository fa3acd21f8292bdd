services:
  server:
    x-cluster:
      Route: !override
        - app.example.test port=3000 confirm=always
        - tcp://:2222 port=22 confirm=always

volumes:
  data:
    x-cluster: {Copies: 2, Backup: daily}
