volumes:
  primary:
    x-cluster: {Backup: daily}
  replica:
    x-cluster: {Backup: daily}
  sentinel1:
    x-cluster: {Backup: daily}
  sentinel2:
    x-cluster: {Backup: daily}
  sentinel3:
    x-cluster: {Backup: daily}
