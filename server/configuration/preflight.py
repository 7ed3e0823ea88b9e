"""Checks this machine before a member starts: files, directories and memory.

Rule: every error that can be known in advance is found here, before a socket or a data directory is
touched, and all are reported together. Each says what to do. Nothing is created.
"""

from __future__ import annotations

import os
import re
import socket
import stat
from collections.abc import Iterator
from typing import Final

import attrs

from net.disk import OTHERS, RealDisk
from net.transport.tls import TlsOptions
from server.configuration.authorities import authority_notices
from server.configuration.config import QUOTA_DEFAULT_BYTES, Config, ConfigError
from server.configuration.data_directories import (
    TRINE,
    around,
    is_for_takeover,
    owner_of,
)
from server.configuration.encryption import key_file_faults, key_file_notices
from server.configuration.memory import (
    IDLE_BYTES,
    MemoryLimit,
    memory_limit,
    needed_bytes,
    quota_most_bytes,
    size_text,
)
from server.configuration.settings import Notice
from server.directory import layout
from server.directory.state import ETCD, TRACES, State, inspect
from server.remedies import (
    Action,
    Refusal,
    Step,
    When,
    by_hand,
    do,
    mounting,
)

# A smaller quota is useless: the first kube-apiserver would fill it.
QUOTA_LEAST_BYTES: Final = 16 << 20
_UNEXPANDED: Final = re.compile(r"""^~|\$[A-Za-z_{(]|^(['"]).*\1$""")
"""Manifests, units and --env-files do not expand these: a directory of that name would be made."""
_TAKE_DATA: Final = do(
    by_hand("take its data to another directory with `trine snapshot restore` or `trine move`")
)


def preflight(config: Config) -> Config:
    """Return the configuration with the effective quota. Raises ConfigError."""
    faults: list[str | Refusal] = [*_files(config), *_directories(config), *_paths(config)]
    faults += key_file_faults(config.encryption, config.data_dir)
    if not is_begun(config.data_dir) and not is_for_takeover(config.data_dir):
        faults += config.founding_faults
    checked, quota_faults = settle_quota(config, memory_limit(), memory_limit(is_hard=True))
    faults += quota_faults
    if faults:
        raise ConfigError(faults)
    notices = (*checked.notices, *_open_to_others(config), *key_file_notices(config.encryption))
    return attrs.evolve(checked, notices=(*notices, *authority_notices(config)))


def address_of(host: str) -> str:
    """Return a host's address, that of IPv4 if it has both, as Go does; without one, its name."""
    try:
        return str(min(socket.getaddrinfo(host, None, type=socket.SOCK_STREAM))[4][0])
    except (OSError, ValueError):
        return host


def is_begun(data_dir: str) -> bool:
    """Whether a member was started in a data directory before: then its cluster is known."""
    return inspect(RealDisk(), data_dir).has_data


def settle_quota(
    config: Config, limit: MemoryLimit | None, hard_limit: MemoryLimit | None = None
) -> tuple[Config, list[str]]:
    """Return the configuration with its effective quota, and errors.

    0 means etcd's 2 GiB, or less if memory is smaller; a negative value, "no quota" in etcd, means
    all that fits into memory. A configured quota that does not fit is an error; one that only fits
    into the hard limit is a warning: the member runs, and the kernel throttles it.
    """
    asked = config.quota_bytes
    if limit is not None and limit.is_soft:
        least = needed_bytes(max(asked, QUOTA_LEAST_BYTES))
        if limit.bytes < least and (hard_limit is None or hard_limit.bytes >= least):
            config = attrs.evolve(config, notices=(*config.notices, _slowed(least, limit)))
            limit = hard_limit
    if limit is None:
        quota = asked if asked > 0 else QUOTA_DEFAULT_BYTES
        return attrs.evolve(config, quota_bytes=quota), []
    most = quota_most_bytes(limit.bytes)
    if most < QUOTA_LEAST_BYTES:
        need = size_text(needed_bytes(QUOTA_LEAST_BYTES))
        return config, [
            f"{limit.source} allows {size_text(limit.bytes)} of memory, but a member needs at "
            f"least {need}: raise the limit."
        ]
    if asked > most:
        return config, [_too_large(asked, most, limit)]
    if asked > 0:
        return config, []
    quota = min(QUOTA_DEFAULT_BYTES, most) if asked == 0 else most
    if quota == QUOTA_DEFAULT_BYTES:
        return attrs.evolve(config, quota_bytes=quota), []
    notice = Notice(
        "quota set to what fits into memory",
        {
            "quota": size_text(quota),
            "quota_backend_bytes": str(quota),
            "memory": size_text(limit.bytes),
            "limit": limit.source,
        },
    )
    return attrs.evolve(config, quota_bytes=quota, notices=(*config.notices, notice)), []


def _slowed(need_bytes: int, limit: MemoryLimit) -> Notice:
    return Notice(
        "the quota needs more memory than this limit, above which the kernel throttles the member: "
        "raise the limit, or lower the quota",
        {
            "limit": limit.source,
            "allows": size_text(limit.bytes),
            "needed": size_text(need_bytes),
        },
    )


def _too_large(asked: int, most: int, limit: MemoryLimit) -> str:
    need = needed_bytes(asked)
    slack = need - asked - IDLE_BYTES
    return (
        f"--quota-backend-bytes={asked} needs {size_text(need)} of memory ({size_text(asked)} of "
        f"data, {size_text(slack)} for fragmentation and responses, {size_text(IDLE_BYTES)} for an "
        f"idle member), but {limit.source} allows {size_text(limit.bytes)}. Raise the limit, or "
        f"set --quota-backend-bytes to {most} ({size_text(most)}) or less."
    )


def _files(config: Config) -> Iterator[str | Refusal]:
    for prefix, tls in (("", config.client_tls), ("peer-", config.peer_tls)):
        if tls is not None:
            yield from _tls_files(prefix, tls)
    if (settings := config.authentication.jwt) is not None:
        from net.etcd.jwt_tokens import JwtError, JwtTokens  # Its libraries take 10 MiB.

        try:
            JwtTokens(settings)
        except JwtError as error:
            yield f"--auth-token: {error}."
        except OSError as error:
            yield f"--auth-token: cannot read {error.filename}: {error.strerror}."


def _tls_files(prefix: str, tls: TlsOptions) -> Iterator[Refusal]:
    crl_flag = "client-crl-file" if not prefix else "peer-crl-file"
    named = (
        (f"{prefix}cert-file", None if tls.is_automatic else tls.cert_file),
        (f"{prefix}key-file", None if tls.is_automatic else tls.key_file),
        (f"{prefix}trusted-ca-file", tls.trusted_ca_file),
        (crl_flag, tls.crl_file),
    )
    for flag, path in named:
        if path is None:
            continue
        try:
            with open(path, "rb"):
                pass
        except OSError as fault:
            yield Refusal(
                f"--{flag}={path}: cannot read it: {fault.strerror}",
                do(Step(Action.SUPPLY_CERTIFICATE, flags=(flag,), path=path)),
            )


def _directories(config: Config) -> Iterator[str | Refusal]:
    state = inspect(RealDisk(), config.data_dir)
    owner = _stranger(config.data_dir, state)
    if config.restore is not None and (
        owner == ETCD or state.unfinished is layout.Procedure.RESTORE
    ):
        pass  # The restore replaces that.
    elif state.unfinished is not None:
        refusal = state.refusal(config.data_dir)
        yield Refusal(f"--data-dir={config.data_dir}: {refusal.problem}", refusal.remedy)
    elif owner == "etcd" and owner_of(config.data_dir) == TRINE:
        away = Step(Action.MOVE_AWAY, path=os.path.join(config.data_dir, layout.ETCD_FOLDER))
        yield Refusal(
            f"--data-dir={config.data_dir}: etcd was started in this directory, and has a store of "
            "its own there. Trine's data is whole",
            do(away, when=When.CHOICE, case="go on with it",
               note="What clients wrote to etcd is only in that folder.")
            | do(Step(Action.RESTORE), when=When.CHOICE, case="restore a backup instead"),
        )  # fmt: skip
    elif owner is not None and owner_of(config.data_dir) == TRINE:
        traces = (os.path.join(config.data_dir, trace) for trace, each in TRACES if each == owner)
        yield Refusal(
            f"--data-dir={config.data_dir}: {owner} was started in this directory, and has files "
            "of its own there. Trine's data is whole",
            do(*(Step(Action.MOVE_AWAY, path=each) for each in traces),
               when=When.CHOICE, case="go on with it",
               note=f"What clients wrote to {owner} is not in Trine's data."),
        )  # fmt: skip
    elif owner is not None:
        yield Refusal(
            f"--data-dir={config.data_dir}: it contains data of {owner}, on which a member cannot "
            "start",
            _TAKE_DATA,
        )
    elif not is_begun(config.data_dir) and (found := around(config.data_dir)) is not None:
        use = do(Step(Action.SET_FLAG, flags=("data-dir",), value=found.path))
        yield Refusal(
            f"--data-dir={config.data_dir}: the data directory of {found.owner} is {found.path}, "
            "and a member would start without data here",
            use if found.owner in (TRINE, "etcd") else _TAKE_DATA,
        )


def _paths(config: Config) -> Iterator[str | Refusal]:
    for flag, path in (("data-dir", config.data_dir), ("wal-dir", config.journal_dir)):
        existing = _nearest_existing(path)
        if _UNEXPANDED.search(path) and not is_begun(config.data_dir):
            yield (
                f"--{flag}={path}: this is shell syntax that no shell has expanded: write the path "
                "itself."
            )
        if os.path.islink(existing) and not os.path.exists(existing):
            yield Refusal(
                f"--{flag}={path}: {existing} is a link to {os.readlink(existing)}, which does not "
                "exist",
                mounting() | do(Step(Action.CORRECT_SETTING), when=When.OTHERWISE),
            )
        elif not os.path.isdir(existing):
            yield f"--{flag}={path}: {existing} is a file, not a directory: give another path."
        elif not os.access(existing, os.R_OK | os.W_OK | os.X_OK):
            yield Refusal(
                f"--{flag}={path}: no permission to write in {existing}",
                do(by_hand("change its owner")),
            )


def _open_to_others(config: Config) -> Iterator[Notice]:
    """Yield etcd's warning for each existing directory that other users can access.

    The permissions are not changed: kubelet or systemd may have set them on purpose.
    """
    for path in dict.fromkeys((config.data_dir, config.journal_dir)):
        if os.path.isdir(path) and (mode := os.stat(path).st_mode) & OTHERS:
            yield Notice(
                "check file permission",
                {
                    "error": f'directory "{path}" exist, but the permission is '
                    f'"{stat.filemode(mode)}". The recommended permission is "-rwx------" to '
                    "prevent possible unprivileged access to the data"
                },
            )


def _stranger(data_dir: str, state: State) -> str | None:
    """Return which other program a data directory belongs to; None for none."""
    if is_for_takeover(data_dir):
        return None
    return state.stranger or (None if state.has_data else owner_of(data_dir))


def _nearest_existing(path: str) -> str:
    current = os.path.abspath(path)
    while not os.path.lexists(current):
        current = os.path.dirname(current)
    return current
