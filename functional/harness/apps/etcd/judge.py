"""Puts and gets keys with etcdctl, which knows all three members."""
from judging import run


def etcdctl(*arguments):
    return run("etcdctl", "--endpoints=etcd1:2379,etcd2:2379,etcd3:2379", "--command-timeout=3s", *arguments)


def write(key):
    etcdctl("put", key, key)


def read():
    return etcdctl("get", "--prefix", "", "--print-value-only").split()


def whole():
    etcdctl("endpoint", "health")
