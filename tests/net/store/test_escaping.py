"""Text that others chose is printed without control characters."""

import json
import unicodedata

import pytest

from net.store.escaping import escaped, escaped_json, escaped_lines

PLANE = "".join(chr(each) for each in range(0x10000) if not 0xD800 <= each <= 0xDFFF)
REORDERING = {"LRE", "RLE", "LRO", "RLO", "PDF", "LRI", "RLI", "FSI", "PDI"}


def controls_in(text):
    return {
        each
        for each in text
        if unicodedata.category(each) in ("Cc", "Zl", "Zp")
        or unicodedata.bidirectional(each) in REORDERING
    }


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("\x1b]0;title\a", r"\x1b]0;title\x07"),
        ("a\r\n\tb", r"a\r\n\tb"),
        ("\x9b2J\x7f", r"\x9b2J\x7f"),
        ("txt.\u202eexe", r"txt.\u202eexe"),
        ("\ud800", r"\ud800"),
        (b"/bin/\xff\x00", r"/bin/\xff\x00"),
        ("größe\u00a0键 👩\u200d🔧 \\n", "größe\u00a0键 👩\u200d🔧 \\n"),
    ],
)
def test_control_characters_become_escapes_and_other_text_stays(text, shown):
    assert (escaped(text), escaped(shown)) == (shown, shown)


def test_no_control_character_of_unicode_is_left():
    assert controls_in(escaped(PLANE)) == set()
    assert controls_in(escaped_lines(PLANE)) == {"\n", "\t"}


def test_json_keeps_its_value():
    document = escaped_json(json.dumps({PLANE: "\\\x9b"}, ensure_ascii=False))
    assert (controls_in(document), json.loads(document)) == (set(), {PLANE: "\\\x9b"})
