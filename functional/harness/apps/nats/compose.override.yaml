volumes:
  store:
    x-cluster: {Copies: 2, MaxLoss: 1min, Backup: daily}
