"""Places orders. The list comes from the worker, and has those that both stores know."""
import os

from judging import fetch, run

ORDERS = "https://app.example.test/orders"


def write(key):
    fetch(ORDERS, "name=" + key)


def read():
    return fetch(ORDERS).split()


def whole():
    """Commits with psql, through the database's TCP route."""
    os.environ["PGPASSWORD"] = os.environ["PASSWORD"]
    run("psql", "host=app.example.test user=postgres", "-c", "INSERT INTO orders VALUES (gen_random_uuid())")
