"""Webhooks and API services: kube-apiserver fails requests while their server does not answer.

A webhook on Pods that comes back before its own Pod keeps that Pod out for ever.
"""

from typing import Final

from server.history.changes import Keys
from server.history.cluster import Reader, listed, looked_up
from server.history.fields import list_at, node_at, text_at
from server.history.names import Layout, Name
from server.objects.trees import tree_of

CALLERS: Final = ("mutatingwebhookconfigurations", "validatingwebhookconfigurations", "apiservices")


def servers_of(name: Name | None, value: bytes) -> list[Name]:
    """Return the Services without which an object makes requests fail."""
    if name is None or name.resource not in CALLERS:
        return []
    tree = tree_of(value)
    hooks = [one for one in list_at(tree, "webhooks") if text_at(one, "failurePolicy") != "Ignore"]
    called = [node_at(each, "clientConfig", "service") for each in hooks]
    called.append(node_at(tree, "spec", "service"))
    return sorted(
        {Name("services", text_at(one, "namespace"), text_at(one, "name")) for one in called if one}
    )


def can_answer(service: Name, reader: Reader, layout: Layout) -> bool:
    """Whether a Service has a ready endpoint. Restored Endpoints are stale, and do not count."""
    found = next(looked_up(reader, [layout.key_of(service)]), None)
    if found is None:
        return False
    slices = listed(reader, Keys.under(layout.prefix_of("endpointslices", service.namespace)))
    return text_at(tree_of(found.value or b""), "spec", "type") == "ExternalName" or any(
        node_at(endpoint, "conditions", "ready") is not False
        for tree in (tree_of(each.value or b"") for each in slices)
        if text_at(tree, "metadata", "labels", "kubernetes.io/service-name") == service.name
        for endpoint in list_at(tree, "endpoints")
    )
