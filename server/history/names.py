"""Keys and the names of the objects in them, below one `--etcd-prefix` of kube-apiserver.

    /registry/namespaces/shop                    namespaces/shop
    /registry/services/specs/shop/web            services/shop/web
    /registry/example.com/widgets/shop/first     widgets.example.com/shop/first

Rule: pure. Text is UTF-8 with surrogate escapes, so that every key has a name and the way back.
"""

from typing import Final, NamedTuple

from attrs import frozen

from server.history.resources import directory_of, resource_in

NAMESPACES: Final = "namespaces"
DEFINITIONS: Final = "customresourcedefinitions"


class Name(NamedTuple):
    """What kubectl calls an object."""

    resource: str
    """The plural; PLURAL.GROUP for a custom resource."""
    namespace: str
    name: str

    def __str__(self) -> str:
        return "/".join(filter(None, self))

    @property
    def is_custom(self) -> bool:
        """Whether a CustomResourceDefinition defines its resource."""
        return "." in self.resource

    @property
    def is_in_every_namespace(self) -> bool:
        """Whether Kubernetes makes such an object as soon as a namespace lacks it."""
        made = ("serviceaccounts", "default"), ("configmaps", "kube-root-ca.crt")
        return (self.resource, self.name) in made

    @property
    def containers(self) -> list["Name"]:
        """Its namespace and its definition: the deletion of either deletes it."""
        namespace = [Name(NAMESPACES, "", self.namespace)] if self.namespace else []
        return [*namespace, Name(DEFINITIONS, "", self.resource)] if self.is_custom else namespace


@frozen
class Layout:
    """The keys of one kube-apiserver."""

    root: bytes = b"/registry/"
    """With a slash at both ends."""

    @classmethod
    def under(cls, etcd_prefix: str) -> "Layout":
        """Return the layout for the flag of kube-apiserver, which supplies missing slashes."""
        return cls(bytes_of("/".join(["", *filter(None, etcd_prefix.split("/")), ""])))

    def prefix_of(self, resource: str, namespace: str = "") -> bytes:
        """Return what the keys of a resource begin with, in one namespace or in all."""
        path = directory_of(resource) + (f"/{namespace}/" if namespace else "/")
        return self.root + bytes_of(path)

    def key_of(self, name: Name) -> bytes:
        """Return the key of an object."""
        return self.prefix_of(name.resource, name.namespace) + bytes_of(name.name)

    def name_of(self, key: bytes) -> Name | None:
        """Return the name of the object under a key; None if no object has such a key."""
        if not key.startswith(self.root):
            return None
        path = text_of(key[len(self.root) :]).split("/", 4)
        length = 2 if path[0] == "services" or "." in path[0] else 1
        directory = "/".join(path[:length])
        resource = resource_in(directory)
        if len(path) - length not in (1, 2) or not all(path) or directory_of(resource) != directory:
            return None
        return Name(resource, path[length] if len(path) - length == 2 else "", path[-1])

    def label_of(self, key: bytes) -> str:
        """Return the name of the object, or else the key. It is not escaped."""
        return str(self.name_of(key) or key.decode("utf-8", "backslashreplace"))


def text_of(data: bytes) -> str:
    """Return bytes as text that `bytes_of` turns back."""
    return data.decode("utf-8", "surrogateescape")


def bytes_of(text: str) -> bytes:
    """Return the bytes of an argument, or of `text_of`."""
    return text.encode("utf-8", "surrogateescape")
