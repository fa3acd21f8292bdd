volumes:
  data:
    x-cluster: {Copies: 2, MaxLoss: 1min, Backup: daily}
