volumes:
  mail:
    x-cluster: {Copies: 2, Backup: daily}
