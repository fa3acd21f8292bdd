"""Publishes persistent messages with confirms, and reads them without taking them off the queue."""
import contextlib
import itertools
import os

import pika


@contextlib.contextmanager
def channel(**options):
    login = pika.PlainCredentials("app", os.environ["PASSWORD"])
    server = pika.ConnectionParameters("app.example.test", credentials=login, **options)
    with pika.BlockingConnection(server) as connection:
        yield connection.channel()


def setup():
    with channel() as broker:
        broker.queue_declare("jobs", durable=True)


def publish(broker, key):
    broker.basic_publish("", "jobs", key, pika.BasicProperties(delivery_mode=2), mandatory=True)


def write(key):
    with channel() as broker:
        broker.confirm_delivery()
        publish(broker, key)


def read():
    """Takes the messages as one stream, since each round trip may wait for the standby."""
    with channel() as broker:
        queue = broker.queue_declare("jobs", passive=True).method
        assert queue.consumer_count == 0, "an earlier reader still holds messages"
        for _, _, body in itertools.islice(broker.consume("jobs"), queue.message_count):
            yield body.decode()
