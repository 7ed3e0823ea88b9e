"""Creates a ConfigMap each second, and prints the name of each that kube-apiserver acknowledges."""

import http.client
import itertools
import json
import ssl
import sys
import time

PKI = "/etc/kubernetes/pki"
context = ssl.create_default_context(cafile=f"{PKI}/ca.crt")
context.load_cert_chain(*(f"{PKI}/apiserver-kubelet-client.{end}" for end in ("crt", "key")))
connection = http.client.HTTPSConnection("10.0.0.1", 6443, context=context, timeout=10)
for number in itertools.count():
    name = f"{sys.argv[1]}-{number}"
    body = json.dumps({"metadata": {"name": name}})
    try:
        connection.request("POST", "/api/v1/namespaces/default/configmaps", body)
        response = connection.getresponse()
        answer = response.read()
    except (OSError, http.client.HTTPException) as error:
        print(name, error, file=sys.stderr)
        connection.close()
    else:
        if response.status == 201:
            print(name, flush=True)
        else:
            print(name, answer, file=sys.stderr)
    time.sleep(1)
