"""Places orders. The list comes from the worker, and has those that both stores know."""
from judging import fetch

ORDERS = "https://app.example.test/orders"


def write(key):
    fetch(ORDERS, "name=" + key)


def read():
    return fetch(ORDERS).split()
