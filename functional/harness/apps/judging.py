"""Serves the requests of package apps with the functions of an application's judge.py.

Each request runs in a child process, so that a client that hangs can be ended, and none keeps a
connection to a server that has gone.
"""
import json
import os
import signal
import ssl
import subprocess
import sys
import urllib.request

SECONDS = {"setup": 120, "write": 10, "read": 25, "whole": 60}


def run(*argv, **options):
    """Returns the output of a client program, which must succeed."""
    done = subprocess.run(argv, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{argv[0]}: {done.stderr}"
    return done.stdout


def trust():
    return ssl.create_default_context(cafile="ingress.crt")


def fetch(url, data=None, headers={}):
    """Returns the body of a successful answer. With data, the request is a POST."""
    request = urllib.request.Request(url, data and data.encode(), headers)
    return urllib.request.urlopen(request, context=trust()).read().decode()


def answer(judge, verb, arguments):
    signal.alarm(SECONDS[verb])
    try:
        if verb in ("setup", "whole") and not hasattr(judge, verb):
            return {}
        return {"keys": list(getattr(judge, verb)(*arguments) or [])}
    except Exception as error:
        return {"error": f"{type(error).__name__}: {error}"}
    finally:
        signal.alarm(0)


def serve(judge):
    for line in sys.stdin:
        verb, *arguments = line.split()
        child = os.fork()
        if child == 0:
            os.setpgid(0, 0)
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            print(json.dumps(answer(judge, verb, arguments)), flush=True)
            os._exit(0)
        ended = os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
        os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)
        if ended.si_status != 0:
            print(json.dumps({"error": f"no answer: {signal.strsignal(ended.si_status)}"}), flush=True)


if __name__ == "__main__":
    import judge
    serve(judge)
