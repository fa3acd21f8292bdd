volumes:
  data:
    x-cluster: {Copies: 2, Backup: daily}
