volumes:
  etcd1:
    x-cluster: {Backup: daily}
  etcd2:
    x-cluster: {Backup: daily}
  etcd3:
    x-cluster: {Backup: daily}
