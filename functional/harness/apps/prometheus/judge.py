"""Prometheus writes by itself. So a key stands for the newest sample that a query has shown."""
import json
import urllib.parse

from judging import fetch


def query(expression):
    answer = fetch("https://app.example.test/api/v1/query?query=" + urllib.parse.quote(expression))
    return json.loads(answer)["data"]["result"]


def scrapes(period):
    return {time for series in query(f"node_uname_info[{period}]") for time, _ in series["values"]}


def write(key):
    newest = max(scrapes("3s"))
    with open("samples", "a") as samples:
        print(key, newest, file=samples)


def read():
    kept = scrapes("1d")
    with open("samples") as samples:
        return [key for key, time in map(str.split, samples) if float(time) in kept]


def whole():
    replicas = {series["metric"]["nodename"] for series in query("node_uname_info")}
    assert len(replicas) == 3, f"three replicas run, but the targets show {replicas}"
