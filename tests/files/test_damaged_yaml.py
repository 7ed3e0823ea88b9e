"""YAML is read within bounds, and a message quotes little of it, without control characters."""

from pathlib import Path

import pytest

from net.observe import duration
from net.observe.excerpts import excerpt
from server.configuration.arguments import ConfigFileError
from server.configuration.dqlite import DqliteFileError, read_cluster, read_info, read_init
from server.configuration.text_file import TextFileError, read_text
from server.configuration.yaml_file import document, plain
from tests.support.configured import configured, faults

DIGITS = "9" * 5000
TOO_MUCH = "takes the file beyond 10000 values or 1 MiB; an alias counts as a copy"
TOO_DEEP = "is nested more than 16 levels deep"
NO_TEXT = "has an escape for a zero or a surrogate, which is no text"
TOO_LARGE = "is not YAML: a number in an escape or directive is too large"
BEYOND = {
    "aliases of aliases": (
        "a: [&a0 x" + "".join(f", &a{n + 1} [{f'*a{n}, ' * 9}]" for n in range(10)) + "]", TOO_MUCH
    ),
    "aliases of a long text": (f"a: [&a {'x' * 2000}{', *a' * 600}]", TOO_MUCH),
    "nesting": ("a: " + "[" * 600 + "]" * 600, TOO_DEEP),
    "nesting by aliases": (
        "a: [&a0 x" + "".join(f", &a{n + 1} [*a{n}]" for n in range(20)) + "]", TOO_DEEP
    ),
    "an alias of itself": ("a: &a [*a]", "has an alias inside the value that it names"),
    "zero": (r'data-dir: "\0"', NO_TEXT),
    "surrogate": (r'data-dir: "\ud800"', NO_TEXT),
    "beyond Unicode": (r'a: "\U00110000"', TOO_LARGE),
    "beyond an int": (r'a: "\UFFFFFFFF"', TOO_LARGE),
    "version": (f"%YAML {DIGITS}.1", TOO_LARGE),
}  # fmt: skip


def config_faults(text: str) -> tuple[str, ...]:
    try:
        return faults("--config-file=c", files={"c": text})
    except ConfigFileError as fault:
        return (str(fault),)


@pytest.mark.parametrize("name", BEYOND)
def test_both_kinds_of_file_have_the_same_bounds(name: str) -> None:
    text, why = BEYOND[name]
    assert config_faults(text) == (f"c line 1 {why}.",)
    with pytest.raises(DqliteFileError) as refused:
        read_init(text)
    assert str(refused.value) == f"init.yaml line 1 {why}."


def test_what_lies_within_the_bounds_is_read() -> None:
    assert str(plain(document("[" * 16 + "]" * 16, "c"))) == "[" * 16 + "]" * 16
    with pytest.raises(TextFileError, match=TOO_DEEP):
        document("[" * 17 + "]" * 17, "c")
    text = "listen-client-urls: &u [http://127.0.0.1:1]\nadvertise-client-urls: *u"
    assert configured("--config-file=c", files={"c": text}).advertise_client == (
        "http://127.0.0.1:1",
    )
    assert len(read_cluster("".join(f"- {{ID: {n}, Address: 'h:1'}}\n" for n in range(100)))) == 100


def test_a_file_is_read_up_to_its_limit_only(tmp_path: Path) -> None:
    with open(tmp_path / "c", "wb") as file:
        file.truncate(1 << 36)
    with pytest.raises(TextFileError, match="is larger than 1 MiB: is it the right file"):
        read_text(str(tmp_path / "c"))


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("Address: [a, b]", "a list is not an address: write host:port"),
        (r'Address: "\e[2J:1"', r'"\x1b[2J:1" is not an address: write host:port'),
        ("Address: a..b:1", '"a..b:1" is not an address: write host:port'),
        (f"Address: h:{DIGITS}", f'"h:{"9" * 38}...{"9" * 40}" is not an address: write host:port'),
        (f"ID: {DIGITS}", f'"{"9" * 40}...{"9" * 40}" is not an ID: write a whole number'),
        ("ID: {a: b}", "a mapping is not an ID: write a whole number"),
        (r'"\n": 1', r'no such field: "\n"; it has ID, Address, Role'),
    ],
    ids=range(7),
)
def test_a_wrong_value_is_named_briefly(text: str, why: str) -> None:
    with pytest.raises(DqliteFileError) as refused:
        read_info(text)
    assert str(refused.value) == f"info.yaml: {why}."


@pytest.mark.parametrize(
    "text",
    [
        f"max-txn-ops: {DIGITS}",
        f"grpc-keepalive-timeout: {DIGITS}s",
        f"advertise-client-urls: http://h:{DIGITS}",
        f"auto-compaction-mode: revision\nauto-compaction-retention: {DIGITS}",
        f"enable-log-rotation: true\nlog-outputs: f\nlog-rotation-config-json: '{'[' * 5000}'",
        f"enable-log-rotation: true\nlog-outputs: f\nlog-rotation-config-json: '{DIGITS}'",
        r'listen-client-urls: "\e[2J\n"',
        f"? {DIGITS}\n: 1",
        f"name: *{'a' * 5000}",
    ],
    ids=lambda text: text[:24],
)
def test_a_wrong_setting_gives_one_short_printable_sentence(text: str) -> None:
    (sentence,) = config_faults(text)
    assert sentence.isprintable()
    assert len(sentence) < 1010


def test_a_list_of_wrong_entries_gives_a_hundred_sentences_at_most() -> None:
    assert len(config_faults(f"listen-client-urls: {','.join(map(str, range(500)))}")) == 100


def test_long_digits_of_a_duration_are_read_as_go_reads_them() -> None:
    assert duration.parse(f"{'0' * 5000}1.{DIGITS}s") == 1_999_999_999


def test_an_excerpt_keeps_text_and_file_names_and_escapes_the_rest() -> None:
    assert excerpt("é \udcff\x9b\u202e\ud800") == "é \udcff\\x9b\\u202e\\ud800"
    assert excerpt(b"a\xff\n") == r"a\xff\n"
    assert excerpt("abcdefgh", 4) == "ab...gh"
