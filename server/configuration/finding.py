"""Finds the settings of this machine's member for a command: in its file, or kubeadm's manifest.

Rule: unlike a member's own flags, those of a command override the file.
"""

import os
from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from server.configuration.arguments import ArgumentError, ConfigFileError, Setting, read_arguments
from server.configuration.config import data_dir_of
from server.configuration.data_directories import owner_of
from server.configuration.settings import ALL_FLAGS, Settings, gather
from server.configuration.text_file import TextFileError, read_text
from server.configuration.yaml_file import document, plain

PACKAGED: Final = "/etc/trine/trine.yaml"
MANIFESTS: Final = ("/etc/kubernetes/manifests/etcd.yaml", "/etc/kubernetes/etcd.yaml")
"""Where kubeadm's manifest is while the pod runs, and where operators move it to stop the pod."""
_DIRECTORIES: Final = ("data-dir", "wal-dir")


class Found(NamedTuple):
    """A member's settings."""

    settings: Settings
    file: str
    """Where they come from; "" if from flags and variables, which may not be all of them."""


def member_settings(
    flags: Mapping[str, Setting],
    environment: Mapping[str, str],
    manifest: str | None = None,
    *,
    usual: Sequence[str] = (*MANIFESTS, PACKAGED),
) -> Found:
    """Return the settings. `usual` are the manifests, then the file, that count if none is named.

    Raises ConfigFileError.
    """
    named = flags["config-file"].text if "config-file" in flags else ""
    if manifest:
        found = Found(manifest_settings(manifest), manifest)
    else:
        found = Found(
            gather(flags, environment, read_text), named or environment.get("ETCD_CONFIG_FILE", "")
        )
    if not found.file:
        found = _usual(found.settings, usual) or found
    overridden = {ALL_FLAGS[name] for name in flags}
    kept = {
        name: e for name, e in found.settings.given.items() if ALL_FLAGS[name] not in overridden
    }
    return Found(Settings({**kept, **flags}), found.file)


def manifest_settings(path: str) -> Settings:
    """Return the settings in a static pod, with the host's paths. Raises ConfigFileError."""
    try:
        pod: Any = plain(document(read_text(path), path))  # Any: what is missing raises.
        containers = pod["spec"]["containers"]
        own = next((each for each in containers if each["name"] == "etcd"), containers[0])
        words = [str(each) for each in (*own.get("command", ()), *own.get("args", ()))]
        variables = {str(e["name"]): str(e["value"]) for e in own.get("env", ()) if "value" in e}
        volumes = {
            e["name"]: e["hostPath"] for e in pod["spec"].get("volumes", ()) if "hostPath" in e
        }
        mounts = {
            os.path.normpath(str(each["mountPath"])): os.path.normpath(
                os.path.join(str(volumes[each["name"]]["path"]), str(each.get("subPath", "")))
            )
            for each in own.get("volumeMounts", ())
            if each["name"] in volumes
        }
        first = next((at for at, word in enumerate(words) if word.startswith("-")), len(words))
        flags = read_arguments(words[first:], ALL_FLAGS)
    except OSError as fault:
        raise ConfigFileError(f"cannot read {path}: {fault.strerror}.") from fault
    except (ArgumentError, TextFileError) as fault:
        raise ConfigFileError(f"{path}: {fault}") from fault
    except (AttributeError, LookupError, TypeError) as fault:
        raise ConfigFileError(f"{path} is not the manifest of a pod.") from fault
    given = gather(flags, variables, lambda file: read_text(_on_host(file, mounts))).given
    for each in (e.text for name, e in given.items() if ALL_FLAGS[name].name in _DIRECTORIES):
        if each and not _mount_of(each, mounts):
            raise ConfigFileError(
                f"{path}: {each} is on no hostPath volume, so the pod does not see this machine's "
                "directory of that name: correct its volumes and volumeMounts."
            )
    on_host = {name: Setting(_on_host(e.text, mounts), e.origin) for name, e in given.items()}
    # The directory remembers `restore` by its text, as the pod has it.
    return Settings({**on_host, **{name: e for name, e in given.items() if name == "restore"}})


def names_directory(settings: Settings) -> bool:
    """Whether the settings choose a data directory."""
    return any(ALL_FLAGS[name].name in ("data-dir", "name") for name in settings.given)


def _mount_of(text: str, mounts: Mapping[str, str]) -> str:
    return max((each for each in mounts if f"{text}/".startswith(f"{each}/")), key=len, default="")


def _on_host(text: str, mounts: Mapping[str, str]) -> str:
    inside = _mount_of(text, mounts)
    return mounts[inside] + text[len(inside) :] if inside else text


def _usual(given: Settings, usual: Sequence[str]) -> Found | None:
    """Return the settings in a usual place; if `given` names a directory, only those for it."""
    *manifests, packaged = usual
    found = [Found(manifest_settings(e), e) for e in manifests if os.access(e, os.R_OK)][:1]
    if os.access(packaged, os.R_OK):
        file = {"config-file": Setting(packaged, packaged)}
        found.append(Found(gather(file, {}, read_text), packaged))
    if names_directory(given):
        wanted = os.path.realpath(data_dir_of(given))
        found = [each for each in found if os.path.realpath(data_dir_of(each.settings)) == wanted]
    elif [each.file for each in found] == [packaged] and _is_control_plane(manifests, found[0]):
        raise ConfigFileError(
            f"kubeadm has set up a member here, but {manifests[0]} is missing: give --manifest "
            f"with its new place, or --config-file {packaged}."
        )
    # A control plane has the package for its commands, and leaves that member's directory empty.
    if len(found) > 1 and owner_of(data_dir_of(found[1].settings)) is not None:
        raise ConfigFileError(
            f"this machine has two members: give --manifest {found[0].file} or --config-file "
            f"{packaged}."
        )
    return found[0] if found else None


def _is_control_plane(manifests: Sequence[str], packaged: Found) -> bool:
    """Whether kubeadm has made a member's certificate, and the package's member never ran."""
    has_peer = any(os.path.exists(f"{os.path.dirname(e)}/pki/etcd/peer.crt") for e in manifests)
    return has_peer and owner_of(data_dir_of(packaged.settings)) is None
