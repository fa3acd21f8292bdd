volumes:
  db:
    x-cluster: {Copies: 2, Backup: daily}
  queue:
    x-cluster: {Copies: 2, Backup: daily}
