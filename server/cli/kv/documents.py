"""`--write-out=yaml`: one document for each key, under a comment that names it.

Rule: pure. The values of Secrets are hidden unless they are asked for.
"""

from collections.abc import Iterator

from net.pb import kv_pb2, rpc_pb2 as pb
from net.store.escaping import escaped
from server.objects.envelope import encoding_of, encryption_of
from server.objects.hiding import HIDDEN, may_be_secret, without_secrets
from server.objects.served import as_served
from server.objects.trees import Tree, tree_of
from server.objects.yaml_text import as_yaml


def documents(
    response: pb.RangeResponse | pb.WatchResponse, *, has_keys: bool, shows_secrets: bool
) -> Iterator[bytes]:
    """Yield the documents of a range, or of the events of a watch."""
    for label, pair in _labelled(response):
        text, form = ("", "") if label == "DELETE " else _value(pair, shows_secrets)
        comment = f"# {label}{escaped(pair.key)} (revision {pair.mod_revision}{form})\n"
        yield f"---\n{comment if has_keys else ''}{text}".encode()


def _labelled(
    response: pb.RangeResponse | pb.WatchResponse,
) -> Iterator[tuple[str, kv_pb2.KeyValue]]:
    if isinstance(response, pb.RangeResponse):
        yield from (("", pair) for pair in response.kvs)
        return
    for event in response.events:
        if event.HasField("prev_kv"):
            yield "before: ", event.prev_kv
        yield "DELETE " if event.type == kv_pb2.Event.DELETE else "PUT ", event.kv


def _value(pair: kv_pb2.KeyValue, shows_secrets: bool) -> tuple[str, str]:
    """Return the document, and what the comment says of its form."""
    value = pair.value
    if (tree := tree_of(value)) is not None:
        tree = _with_resource_version(as_served(tree), pair.mod_revision)
        shown = tree if shows_secrets else without_secrets(tree)
        hint = "" if shown == tree else "; --show-secrets shows the values"
        return as_yaml(shown), f", {encoding_of(value).value}{hint}"
    if (encryption := encryption_of(value)) is not None:
        facts: Tree = {"provider": encryption.provider, "key": encryption.key_name}
        return as_yaml({"encrypted": facts | {"bytes": len(value)}}), ", encrypted"
    if may_be_secret(value) and not shows_secrets:
        return as_yaml(HIDDEN), ", perhaps a damaged Secret; --show-secrets shows its bytes"
    try:
        return as_yaml(value.decode()), ""
    except UnicodeDecodeError:
        return as_yaml(value), ""


def _with_resource_version(tree: Tree, revision: int) -> Tree:
    """kube-apiserver does not store that field, but fills it in when it reads."""
    metadata = tree.get("metadata")
    if not isinstance(metadata, dict) or "kind" not in tree or "uid" not in metadata:
        return tree
    return {**tree, "metadata": {**metadata, "resourceVersion": str(revision)}}
