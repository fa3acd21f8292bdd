"""Opens issues through the API, and clones and pushes with git over ssh."""
import base64
import itertools
import json
import os
import pathlib
import tempfile
import urllib.parse

from judging import fetch, run

SITE = "https://app.example.test"
PASSWORD = os.environ["PASSWORD"]
TOKEN = pathlib.Path("token")
# The server's host key must never change.
os.environ["GIT_SSH_COMMAND"] = f"ssh -i {os.getcwd()}/key -o StrictHostKeyChecking=accept-new"


def api(path, login=None, **body):
    headers = {"Authorization": login or "token " + TOKEN.read_text(), "Content-Type": "application/json"}
    return json.loads(fetch(f"{SITE}/api/v1/{path}", json.dumps(body) if body else None, headers))


def setup():
    form = dict(user_name="judge", email="judge@example.test", password=PASSWORD, retype=PASSWORD)
    fetch(SITE + "/user/sign_up", urllib.parse.urlencode(form))
    login = "Basic " + base64.b64encode(f"judge:{PASSWORD}".encode()).decode()
    TOKEN.write_text(api("users/judge/tokens", login, name="judge", scopes=["all"])["sha1"])
    run("ssh-keygen", "-t", "ed25519", "-N", "", "-f", "key")
    api("user/keys", title="judge", key=pathlib.Path("key.pub").read_text())
    api("user/repos", name="code", auto_init=True)
    run("git", "config", "--global", "user.name", "judge")
    run("git", "config", "--global", "user.email", "judge@example.test")


def write(key):
    api("repos/judge/code/issues", title=key)


def whole():
    with tempfile.TemporaryDirectory() as clone:
        run("git", "-c", "transfer.fsckObjects=true", "clone", api("repos/judge/code")["ssh_url"], clone)
        run("git", "commit", "--allow-empty", "-m", "Check the push", cwd=clone)
        run("git", "push", cwd=clone)


def read():
    for page in itertools.count(1):
        issues = api(f"repos/judge/code/issues?limit=50&page={page}")
        if not issues:
            return
        yield from (issue["title"] for issue in issues)
