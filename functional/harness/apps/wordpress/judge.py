"""Uploads files through XML-RPC. Each needs its row in the database and its file in the volume."""
import datetime
import http.client
import os
import urllib.parse
import xmlrpc.client

from judging import fetch, trust

HOST = "app.example.test"
PASSWORD = os.environ["PASSWORD"]


def call(method, *arguments):
    blog = xmlrpc.client.ServerProxy(f"https://{HOST}/xmlrpc.php", context=trust(), use_builtin_types=True)
    return getattr(blog.wp, method)(1, "admin", PASSWORD, *arguments)


def setup():
    form = dict(weblog_title="Blog", user_name="admin", admin_email="admin@example.test",
                admin_password=PASSWORD, admin_password2=PASSWORD)
    fetch(f"https://{HOST}/wp-admin/install.php?step=2", urllib.parse.urlencode(form))


def write(key):
    call("uploadFile", {"name": key + ".txt", "type": "text/plain", "bits": key.encode()})


def check_cron():
    now = datetime.datetime.utcnow()
    # WordPress locks its cron for a minute, and publishes a post at once if it is due within one.
    margin = datetime.timedelta(seconds=90)
    call("newPost", {"post_title": "Later", "post_status": "future", "post_date_gmt": now + margin})
    posts = call("getPosts", {"number": 1000}, ["post_date_gmt", "post_status"])
    newest_due = [post["post_status"] for post in posts if post["post_date_gmt"] < now - margin][:3]
    # WordPress itself forgets a post that is scheduled while its cron runs.
    assert newest_due != ["future"] * 3, "cron has missed the last three scheduled posts"


def read():
    check_cron()
    site = http.client.HTTPSConnection(HOST, context=trust())
    for item in call("getMediaLibrary", {"number": 10000}):
        key = item["title"].removesuffix(".txt")
        site.request("GET", urllib.parse.urlsplit(item["link"]).path)
        assert site.getresponse().read() == key.encode(), f"the library lists {key}, but has no such file"
        yield key
