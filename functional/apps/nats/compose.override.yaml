volumes:
  store:
    x-cluster: {Copies: 2, Backup: daily}
