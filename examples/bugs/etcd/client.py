#!/usr/bin/env python3
"""A Quorate client for etcd that stores each number as a key.

Reads are linearizable, unless the argument `serializable` is given.
"""
import base64, http.client, json, os, sys

etcd = http.client.HTTPConnection(os.environ["HOST"], int(os.environ["PORT"]))

def encoded(text):
    return base64.b64encode(text.encode()).decode()

def ask(method, **request):
    etcd.request("POST", "/v3/kv/" + method, json.dumps(request))
    response = etcd.getresponse()
    if response.status != 200:
        raise OSError(response.read())
    return json.load(response)

for line in sys.stdin:
    verb, *number = line.split()
    try:
        if verb == "write":
            ask("put", key=encoded(number[0]))
        else:
            found = ask("range", key=encoded("0"), range_end=encoded(":"), serializable="serializable" in sys.argv)
            print(*(int(base64.b64decode(entry["key"])) for entry in found.get("kvs", [])))
        print("ok", flush=True)
    except (OSError, ValueError, http.client.HTTPException) as error:
        etcd.close()
        print("unknown", repr(error), flush=True)
