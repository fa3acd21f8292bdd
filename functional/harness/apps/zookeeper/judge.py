"""Creates nodes through any of the three members."""
import logging

import kazoo.client

MEMBERS = ["zoo1", "zoo2", "zoo3"]
logging.disable()


def connect(members=MEMBERS):
    client = kazoo.client.KazooClient(",".join(members), timeout=4)
    client.start(timeout=5)
    return client


def write(key):
    connect().create("/keys/" + key, makepath=True)


def read():
    client = connect()
    client.sync("/keys")
    return client.get_children("/keys")


def whole():
    for member in MEMBERS:
        connect([member]).get("/")
