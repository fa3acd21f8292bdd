volumes:
  db:
    x-cluster: {Copies: 2, Backup: daily}
  html:
    x-cluster: {Copies: 2, Backup: daily}
