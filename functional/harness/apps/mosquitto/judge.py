"""Publishes retained messages, and subscribes to them."""
import subprocess

from judging import run

TIMED_OUT = 27


def write(key):
    run("mosquitto_pub", "-h", "broker", "-q", "1", "--retain", "-t", "keys/" + key, "-m", key)


def read():
    done = subprocess.run(["mosquitto_sub", "-h", "broker", "-t", "keys/#", "-W", "2"], capture_output=True, text=True)
    assert done.returncode == TIMED_OUT, done.stderr
    return done.stdout.split()
