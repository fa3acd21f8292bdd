"""A web application that keeps orders in PostgreSQL and Redis, and has a worker list them."""
import contextlib

import celery
import flask
import psycopg2
import redis

QUEUE = "redis://queue"
web = flask.Flask(__name__)
tasks = celery.Celery("orders", broker=QUEUE, backend=QUEUE)


def sql(statement, *values):
    with contextlib.closing(psycopg2.connect(connect_timeout=5)) as db, db, db.cursor() as cursor:
        cursor.execute(statement, values)
        return cursor.description and cursor.fetchall()


@tasks.task
def report():
    carts = redis.from_url(QUEUE, decode_responses=True).smembers("carts")
    return [name for (name,) in sql("SELECT name FROM orders") if name in carts]


@web.post("/orders")
def order():
    name = flask.request.form["name"]
    redis.from_url(QUEUE).sadd("carts", name)
    sql("INSERT INTO orders VALUES (%s)", name)
    return "ordered"


@web.get("/orders")
def orders():
    return "\n".join(report.delay().get(timeout=8))


if __name__ == "__main__":
    sql("CREATE TABLE IF NOT EXISTS orders (name text PRIMARY KEY)")
