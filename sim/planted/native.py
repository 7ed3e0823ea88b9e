"""Planted bugs in the results of the native module: mistakes in sizes, widths and offsets.

Each switches the module on. Where it is not built, the bug changes the result of its Python twin.
"""

from collections.abc import Callable, Generator, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Final

from core.events.effects import Notify, Propose, Reply
from core.events.watch_types import Events
from core.model.answers import RangeAnswer
from core.model.codec import Proposed
from core.model.operations import Command, Put
from core.model.records import Version
from core.mvcc import writes
from core.requests import pending_proposals
from net.etcd import client_port
from net.etcd.encode import Encoder
from net.event_loop import proposals
from net.native.twins import chosen
from sim.environment.swapping import swapped
from sim.histories.ops import Put as AskPut, Range
from sim.planted.bug import Catalogue, ask, script, watch

NATIVE: Final = Catalogue()

_PUTS: Final = script(
    watch(500, "k"),
    ask(900, AskPut("k", "10")),
    ask(1_000, AskPut("k", "21")),
    ask(1_100, AskPut("k", "32")),
    ask(1_200, Range("k")),
)


@contextmanager
def _around(user: object, name: str, wrong: Callable[..., object]) -> Generator[None]:
    """Let a module call `wrong`, which gets the native function before its arguments."""
    with chosen(native=True), swapped(user, name, partial(wrong, getattr(user, name))):
        yield


def _cut(command: Command) -> Command:
    return command._replace(value=command.value[:-1]) if type(command) is Put else command


@NATIVE.bug("linear", budget=8, workload="register", members=3, directed=_PUTS)
def native_encodes_a_byte_too_few() -> Generator[None]:
    """The bytes of a put in the log lack the last byte of its value."""

    def wrong(encode: Callable[..., bytes], proposal: object, command: Command) -> bytes:
        return encode(proposal, _cut(command))

    with _around(pending_proposals, "encode", wrong):
        yield


@NATIVE.bug("linear", budget=8, workload="register", members=3, directed=_PUTS)
def native_decodes_a_byte_too_few() -> Generator[None]:
    """A put that is read from a pack lacks the last byte of its value."""

    def wrong(decode_pack: Callable[..., list[Proposed]], pack: bytes) -> list[Proposed]:
        return [Proposed(each.id, _cut(each.command)) for each in decode_pack(pack)]

    with _around(proposals, "decode_pack", wrong):
        yield


@NATIVE.bug("linear", workload="register", members=3, directed=_PUTS)
def native_packs_a_put_twice() -> Generator[None]:
    """The bytes of a pack repeat its last command, if that is a put."""

    def wrong(
        make_pack: Callable[..., tuple[bytes, list[Proposed]]], batch: list[Propose], origin: int
    ) -> tuple[bytes, list[Proposed]]:
        again = [each for each in batch[-1:] if type(each.command) is Put]
        return make_pack(batch + again, origin)[0], make_pack(batch, origin)[1]

    with _around(proposals, "make_pack", wrong):
        yield


@NATIVE.bug("linear", workload="register", directed=_PUTS)
def native_stores_a_byte_too_few() -> Generator[None]:
    """The stored form of a put lacks the first byte of its value."""

    def wrong(put_version: Callable[..., Version], key: bytes, value: bytes, *rest: int) -> Version:
        return put_version(key, value[1:], *rest)

    with _around(writes, "put_version", wrong):
        yield


@NATIVE.bug("linear", tier=2, workload="register", directed=_PUTS)
def native_answers_lack_their_last_key() -> Generator[None]:
    """The frames of a range's answer lack its last key."""

    def cut(reply: Reply) -> Reply:
        token, answer = reply
        if type(answer) is not RangeAnswer:
            return reply
        return Reply(token, answer._replace(versions=answer.versions[:-1]))

    def wrong(
        send: Callable[..., object], replies: Iterator[Reply], encoder: Encoder, slow_ms: int
    ) -> object:
        return send(map(cut, replies), encoder, slow_ms)

    with _around(client_port, "send_answers", wrong):
        yield


@NATIVE.bug("watch", tier=2, workload="watch", directed=_PUTS)
def native_sends_events_twice() -> Generator[None]:
    """The frame of a watch message holds its events twice."""

    def doubled(notice: Notify) -> Notify:
        stream, message = notice
        if type(message) is not Events:
            return notice
        return Notify(stream, message._replace(events=message.events * 2))

    def wrong(
        send: Callable[..., object], notices: Iterator[Notify], encoder: Encoder, bytes_max: int
    ) -> object:
        return send(map(doubled, notices), encoder, bytes_max)

    with _around(client_port, "send_events", wrong):
        yield
