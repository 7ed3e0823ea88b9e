"""`trine certs`: makes, renews, lists and revokes the certificates of members and clients."""

import os
import shlex
import socket
import time
from collections.abc import Generator
from contextlib import contextmanager

import click

from net.store.errors import StoreError
from net.store.escaping import escaped
from server.cli.control_requests import (
    data_dir_option,
    name_type,
    print_rows,
    reporting,
    request,
    seconds_type,
    write_out_option,
)
from server.cli.keys import given_disk, key_options
from server.cli.service import installed_service
from server.trust.authority import YEAR_S, new_key, private_text, public_text, read_certificate
from server.trust.errors import TrustError
from server.trust.founding import found, write_for_flags
from server.trust.key_files import KeyFiles
from server.trust.member_files import MemberFiles
from server.trust.names import checked_host, time_text

_out_option = click.option(
    "--out",
    type=click.Path(file_okay=False),
    default=".",
    show_default=True,
    help="Directory for the files.",
)
_authority_option = click.option(
    "--authority",
    is_flag=True,
    help="Also give the authority new dates, if it has expired or was made under a wrong clock. "
    "It keeps its key.",
)


def _host_type(text: str) -> str:
    try:
        return checked_host(text)
    except TrustError as error:
        raise ValueError(f"{error}.") from error


def _member_type(text: str) -> tuple[str, frozenset[str]]:
    name, _, hosts = text.partition("=")
    if not hosts:
        raise ValueError("write each member as NAME=ADDRESS, such as a=10.0.0.1.")
    return name_type(name), frozenset(map(_host_type, hosts.split(",")))


@click.group()
def certs() -> None:
    """Make, renew, list and revoke the certificates of members and clients."""


@certs.command()
@click.option(
    "--name",
    type=name_type,
    metavar="NAME",
    default=socket.gethostname,
    help="Name of this member. [default: the host name]",
)
@click.option(
    "--address",
    type=_host_type,
    metavar="HOST",
    required=True,
    help="IP address or DNS name at which members and clients reach this machine.",
)
@data_dir_option
@key_options
def init(name: str, address: str, data_dir: str) -> None:
    """Begin a cluster that members join by token.

    Makes the cluster's authority and the certificate of its first member, in the data directory.
    That may be new, or hold the data of a stopped single member.
    """
    disk = given_disk()
    with reporting("certs init"), _as_owner_of(data_dir):
        try:
            found(disk, data_dir, name, address, time.time())
        except StoreError as error:
            raise TrustError(str(error)) from error
    where = f"--data-dir {shlex.quote(data_dir)}"
    service = installed_service()
    is_service = service is not None and service.serves(data_dir)
    start = "systemctl enable --now trine" if is_service else f"trine serve {where}"
    click.echo(
        f"The certificates of {name} are in {MemberFiles.of(data_dir).directory}.\n"
        f"Start it:          {start}\n"
        f"Add a member:      trine token create NAME {where}\n"
        f"Connect a client:  trine certs client NAME {where}"
    )


@certs.command()
@click.argument("name", type=name_type)
@_out_option
@click.option(
    "--ttl",
    "ttl_s",
    type=seconds_type,
    metavar="DURATION",
    default="8760h",
    show_default=True,
    help="How long the certificate lasts; 87600h at most.",
)
@data_dir_option
def client(name: str, out: str, ttl_s: int, data_dir: str) -> None:
    """Make or renew the certificate of a client.

    Writes NAME.crt, NAME.key and ca.crt. If NAME.key exists, its certificate is renewed.
    """
    target, certificate, key_file = KeyFiles(os.path.abspath(out)), f"{name}.crt", f"{name}.key"
    if name == "ca":
        raise click.UsageError("ca.crt is the authority's file: choose another name.")
    with reporting("certs client"):
        cluster = request(data_dir, "list-keys", {})
        known = target.read("ca.crt", str) if target.has("ca.crt") else None
        if known is not None and not _is_same(known, cluster["authority"]):
            raise TrustError(f"{target.path('ca.crt')} is of another authority: give another --out")
        if known != cluster["authority"]:
            target.write("ca.crt", cluster["authority"])
        renews = target.has(key_file)
        if not renews and target.has(certificate):
            raise TrustError(f"{target.path(certificate)} has no key beside it: move it away")
        key = target.key(name) if renews else new_key()
        fields = {"name": name, "key": public_text(key.public_key()), "ttl": ttl_s}
        answer = request(data_dir, "certify", {**fields, "renews": renews})
        if not renews:
            target.write(key_file, private_text(key))
        target.write(certificate, answer["certificate"])
    ca, crt, secret = (shlex.quote(target.path(each)) for each in ("ca.crt", certificate, key_file))
    urls = shlex.quote(escaped(",".join(cluster["clientURLs"])))
    click.echo(
        f"{'Renewed' if renews else 'Made'} the certificate of {name}; it lasts until "
        f"{time_text(answer['expires'])}.\nFor kube-apiserver:\n"
        f"  --etcd-servers={urls} --etcd-cafile={ca} --etcd-certfile={crt} "
        f"--etcd-keyfile={secret}\n"
        f"For etcdctl and trine:\n  export ETCDCTL_ENDPOINTS={urls} ETCDCTL_CACERT={ca} "
        f"ETCDCTL_CERT={crt} ETCDCTL_KEY={secret}"
    )


def _is_same(text: str, authority: str) -> bool:
    """Whether a file has only this authority, with whatever dates."""
    try:
        has_key = read_certificate(text).key == read_certificate(authority).key
    except TrustError:
        return False
    return has_key and text.count("-----BEGIN") == 1


@certs.command("list")
@data_dir_option
@write_out_option
def list_keys(data_dir: str, write_out: str) -> None:
    """List the members and clients that may connect."""
    with reporting("certs list"):
        rows = request(data_dir, "list-keys", {})["rows"]
    if write_out == "table":
        for row in rows:
            row.update(expires=row["expires"] or "renews itself", key=row["fingerprint"][:16])
    print_rows(("name", "member", "expires", "key"), rows, write_out)


@certs.command()
@click.argument("name", type=name_type)
@data_dir_option
def revoke(name: str, data_dir: str) -> None:
    """Shut out a client, and close its connections.

    NAME means all keys of that name. For one of them give its KEY from trine certs list.
    """
    with reporting("certs revoke"):
        for key in request(data_dir, "revoke-key", {"name": name})["revoked"]:
            click.echo(f"Revoked the key {key[:16]}.")


@certs.command()
@_authority_option
@data_dir_option
def renew(data_dir: str, authority: bool = False) -> None:
    """Renew this member's certificate now.

    A member does that by itself 120 days before the end. It needs no restart.
    """
    own, now_s = MemberFiles.of(data_dir), time.time()
    with reporting("certs renew"), _as_owner_of(data_dir):
        if not own.is_complete:
            raise TrustError(
                f"cannot find {own.path('member.json')}: give the --data-dir of a member of a "
                "cluster with tokens. trine certs client and trine certs files renew their files "
                "when you run them again"
            )
        if authority:
            own.write("ca.crt", own.authority().renewed(now_s).certificate)
            click.echo(
                f"Renewed {own.path('ca.crt')}. Do the same on the other members, then run "
                "trine certs client again for each client."
            )
        own.renew(own.read("member.crt", read_certificate).hosts, now_s)
    click.echo(f"Renewed {own.path('member.crt')}; it lasts until {time_text(now_s + YEAR_S)}.")


@certs.command()
@click.argument("members", type=_member_type, nargs=-1, required=True, metavar="NAME=ADDRESS...")
@_out_option
@_authority_option
def files(
    members: tuple[tuple[str, frozenset[str]], ...], out: str, authority: bool = False
) -> None:
    """Make or renew files for a cluster that etcd's flags define.

    Writes two authorities, a certificate for the client root, and a directory to copy to each
    member. Existing authorities and keys are kept. Separate the addresses of a member by commas.
    """
    if len(dict(members)) < len(members):
        raise click.UsageError("a name is given twice: write NAME=ADDRESS,ADDRESS.")
    now_s = time.time()
    with reporting("certs files"):
        write_for_flags(out, dict(members), now_s, renews_authorities=authority)
    for name, _ in members:
        click.echo(f"Copy {os.path.join(out, name)} to the member {name}.")
    click.echo(
        "Give ca.crt, client.crt and client.key to clients. Keep ca.key and peer-ca.key here.\n"
        f"Run this again before {time_text(now_s + YEAR_S)}, when the certificates end."
    )


@contextmanager
def _as_owner_of(directory: str) -> Generator[None]:
    """Let root write as the owner of a data directory: the member must read the files."""
    if os.geteuid() != 0 or not os.path.isdir(directory):
        yield
        return
    owner, group = os.stat(directory), os.getegid()
    os.setegid(owner.st_gid)
    os.seteuid(owner.st_uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
