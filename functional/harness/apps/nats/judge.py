"""Publishes to a stream of 2 GiB with NATS's C client. The server loads it only if it sees that much room."""
import base64
import ctypes
import ctypes.util
import functools
import json

nats = ctypes.CDLL(ctypes.util.find_library("nats"))
nats.natsStatus_GetText.restype = ctypes.c_char_p
nats.natsMsg_GetData.restype = ctypes.c_char_p


def create(function, *arguments):
    created = ctypes.c_void_p()
    status = function(ctypes.byref(created), *arguments)
    assert status == 0, nats.natsStatus_GetText(status).decode()
    return created


@functools.cache
def connection():
    return create(nats.natsConnection_ConnectTo, b"nats://nats")


def request(subject, text=""):
    timeout = ctypes.c_int64(5000)
    reply = create(nats.natsConnection_RequestString, connection(), subject.encode(), text.encode(), timeout)
    answer = json.loads(nats.natsMsg_GetData(reply))
    assert "error" not in answer, answer["error"]
    return answer


def setup():
    request("$JS.API.STREAM.CREATE.jobs", json.dumps({"name": "jobs", "max_bytes": 2 << 30}))


def write(key):
    request("jobs", key)


def read():
    for number in range(request("$JS.API.STREAM.INFO.jobs")["state"]["last_seq"]):
        message = request("$JS.API.STREAM.MSG.GET.jobs", json.dumps({"seq": number + 1}))["message"]
        yield base64.b64decode(message["data"]).decode()
