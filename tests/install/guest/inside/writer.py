"""Puts keys from eight clients, beside compactions and defragmentations, until the power is cut.

It prints key and revision of each acknowledged put. A value is its key, repeated. The same lines
go to the file `unsynced`, which shows afterwards that the cut lost the page cache.
"""

import http.client
import itertools
import json
import os
import ssl
import threading
import time
from base64 import b64encode

context = ssl.create_default_context(cafile=os.environ["ETCDCTL_CACERT"])
context.load_cert_chain(os.environ["ETCDCTL_CERT"], os.environ["ETCDCTL_KEY"])
unsynced = os.open("unsynced", os.O_WRONLY | os.O_CREAT | os.O_APPEND)


def connect():
    return http.client.HTTPSConnection("10.0.0.1", 2379, context=context)


def call(connection, path, **fields):
    connection.request("POST", f"/v3/{path}", json.dumps(fields))
    response = connection.getresponse()
    answer = json.load(response)
    assert response.status == 200, answer
    return answer.get("header", {}).get("revision")


def put(client):
    connection = connect()
    for number in itertools.count():
        key = b"w/%d/%d" % (client, number)
        value = key * (5000 if number % 16 == 0 else 100)
        fields = {"key": b64encode(key).decode(), "value": b64encode(value).decode()}
        line = b"%s %s\n" % (key, call(connection, "kv/put", **fields).encode())
        os.write(unsynced, line)
        os.write(1, line)


def maintain():
    connection = connect()
    while True:
        time.sleep(0.5)
        call(connection, "kv/compaction", revision=call(connection, "kv/range", key="eA=="))
        call(connection, "maintenance/defragment")


def end_all(failure):
    threading.__excepthook__(failure)
    os._exit(1)


threading.excepthook = end_all
for client in range(8):
    threading.Thread(target=put, args=[client]).start()
threading.Thread(target=maintain).start()
