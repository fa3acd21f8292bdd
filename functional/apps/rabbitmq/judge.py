"""Publishes persistent messages with confirms, and reads them without taking them off the queue."""
import contextlib
import os

import pika


@contextlib.contextmanager
def channel():
    login = pika.PlainCredentials("app", os.environ["PASSWORD"])
    with pika.BlockingConnection(pika.ConnectionParameters("broker", credentials=login)) as connection:
        yield connection.channel()


def setup():
    with channel() as broker:
        broker.queue_declare("jobs", durable=True)


def write(key):
    with channel() as broker:
        broker.confirm_delivery()
        broker.basic_publish("", "jobs", key, pika.BasicProperties(delivery_mode=2), mandatory=True)


def read():
    with channel() as broker:
        while body := broker.basic_get("jobs")[2]:
            yield body.decode()
