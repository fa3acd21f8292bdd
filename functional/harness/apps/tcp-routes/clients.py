"""Serves the requests of package apps with the client that its argument names: git, psql or amqp.

Unlike judging.py, it keeps one connection for all writes, until a write fails. It waits longer
than the ingress holds an answer, so that it would also see an acknowledgement that comes late.
Keepalives draw the reset from a machine that has taken over the floating address.
"""
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile

import gitea
import rabbitmq
from judging import run

PATIENCE_SECONDS = 60
SITE = "app.example.test"


class Git:
    """Pushes each key as a branch without parents, so that no later push makes up for a lost one."""

    URL = f"ssh://git@{SITE}:2222/judge/code.git"
    SSH = os.environ["GIT_SSH_COMMAND"] + " -o LogLevel=error -S /tmp/ssh-master"

    def setup(self):
        gitea.setup()
        run("git", "init", "--bare", "code")

    @contextlib.contextmanager
    def connect(self):
        alive = f"-o ServerAliveInterval=2 -o ServerAliveCountMax={PATIENCE_SECONDS}"
        with contextlib.suppress(FileNotFoundError):
            os.remove("/tmp/ssh-master")
        ready = "-o PermitLocalCommand=yes -o LocalCommand=echo"
        with started(*f"{self.SSH} {alive} {ready} -M -N -p 2222 git@{SITE}".split()) as master:
            said = master.stdout.readline()
            assert said == "\n", said
            yield self.push

    def push(self, key):
        tree = run("git", "mktree", input="", cwd="code").strip()
        commit = run("git", "commit-tree", "-m", key, tree, cwd="code").strip()
        environment = dict(os.environ, GIT_SSH_COMMAND=self.SSH + " -o ProxyCommand=false")  # only by the master
        run("git", "push", self.URL, f"{commit}:refs/heads/{key}", cwd="code", env=environment)

    def read(self):
        with tempfile.TemporaryDirectory() as clone:
            run("git", "-c", "transfer.fsckObjects=true", "clone", "--mirror", self.URL, clone)
            return run("git", "for-each-ref", "--format=%(subject)", "refs/heads/key*", cwd=clone).split()


class Psql:
    """Commits each key in a transaction of its own."""

    SERVER = f"host={SITE} user=postgres keepalives_idle=2 keepalives_interval=2 keepalives_count={PATIENCE_SECONDS}"
    PSQL = ("psql", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", SERVER)

    def setup(self):
        run(*self.PSQL, "-c", "CREATE TABLE IF NOT EXISTS keys (key text PRIMARY KEY)")

    @contextlib.contextmanager
    def connect(self):
        with started(*self.PSQL) as psql:
            def commit(key):
                print(f"BEGIN; INSERT INTO keys VALUES ('{key}'); COMMIT;", file=psql.stdin, flush=True)
                for tag in "BEGIN", "INSERT 0 1", "COMMIT":
                    said = psql.stdout.readline()
                    assert said == tag + "\n", said
            yield commit

    def read(self):
        return run(*self.PSQL, "-c", "SELECT key FROM keys").split()


class Amqp:
    """Publishes each key as a persistent message, and waits for the broker's confirm."""

    def setup(self):
        rabbitmq.setup()

    @contextlib.contextmanager
    def connect(self):
        alive = {"TCP_KEEPIDLE": 2, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": PATIENCE_SECONDS}
        with rabbitmq.channel(tcp_options=alive, stack_timeout=PATIENCE_SECONDS) as broker:
            broker.confirm_delivery()
            yield lambda key: rabbitmq.publish(broker, key)

    def read(self):
        return list(rabbitmq.read())


@contextlib.contextmanager
def started(*argv):
    pipe = subprocess.PIPE
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def give_up(*_):
    raise TimeoutError(f"no answer in {PATIENCE_SECONDS} s")


def serve(client):
    signal.signal(signal.SIGALRM, give_up)
    connection = contextlib.ExitStack()
    write = None
    while line := sys.stdin.readline():
        verb, *arguments = line.split()
        signal.setitimer(signal.ITIMER_REAL, PATIENCE_SECONDS, 1)  # closing a connection can hang, too
        try:
            if verb == "write":
                write = write or connection.enter_context(client.connect())
                write(*arguments)
                answer = {}
            else:
                answer = {"keys": getattr(client, verb)()}
        except Exception as error:
            answer = {"error": f"{type(error).__name__}: {error}"}
            write = None
            with contextlib.suppress(Exception):
                connection.close()
        signal.setitimer(signal.ITIMER_REAL, 0)
        print(json.dumps(answer), flush=True)


if __name__ == "__main__":
    os.environ["PGPASSWORD"] = os.environ["PASSWORD"]
    serve({"git": Git, "psql": Psql, "amqp": Amqp}[sys.argv[1]]())
