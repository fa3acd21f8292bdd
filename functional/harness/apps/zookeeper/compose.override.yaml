volumes:
  zoo1:
    x-cluster: {Backup: daily}
  zoo2:
    x-cluster: {Backup: daily}
  zoo3:
    x-cluster: {Backup: daily}
