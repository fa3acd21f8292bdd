"""Adds jobs to a set in Redis."""
import redis

queue = redis.Redis("queue", socket_timeout=2, decode_responses=True)


def write(key):
    queue.sadd("jobs", key)


def read():
    return queue.smembers("jobs")
