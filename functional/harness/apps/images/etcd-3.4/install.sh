packages etcd-server etcd-client
