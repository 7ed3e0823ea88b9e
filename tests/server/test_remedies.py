"""A remedy's text is made from its data, and its JSON gives the data back."""

import ast
import json
import re

import attrs
import pytest

from net.journal import JournalDamaged
from net.observe.telemetry import Logger, Sink
from server.directory.layout import Procedure
from server.directory.refusals import RefusedToStartError
from server.process.refusing import log_refusal
from server.remedies import (
    AFTER_DAMAGE,
    RECOVER,
    RESTORE,
    START_EMPTY,
    Action,
    Joining,
    Loss,
    Named,
    Step,
    When,
    Who,
    by_hand,
    do,
    from_json,
)
from tests.support.command import trine
from tests.support.configured import configured
from tests.support.sources import CHECKOUT

REFUSALS = {
    "RefusedToStartError", "DamagedDirectoryError", "JoinError", "NoAnswerError", "RestoreError",
}  # fmt: skip
B, C = Named("b2", "b"), Named("c3", "c")


def test_ways_become_sentences_with_their_conditions_and_losses():
    remedy = do(Step(Action.START, (B, C))) | do(Step(Action.MEND_NETWORK), when=When.OTHERWISE)

    assert (remedy | RECOVER).text == (
        "Start b and c. Or mend the network. Only if a majority has lost its data for good, stop "
        "all members, run `trine recover DIR` on the member with the newest data, start it, move "
        "aside the data directory of the other members, and add them with `trine member add NAME "
        "--peer-urls URL`. This loses writes that the chosen member lacks and writes that only "
        "the old files have."
    )


def test_a_refusal_has_its_remedy_behind_its_problem():
    assert do(by_hand("check the disk")).after("it is damaged") == "it is damaged: check the disk"
    assert RESTORE.after("it is damaged") == (
        "it is damaged. Only if no member has the data any more, stop all members, run trine "
        "restore on each, and start them. This loses writes after the backup"
    )


@pytest.mark.parametrize("when", When)
def test_json_gives_back_every_action_under_every_condition(when):
    steps = [
        Step(action, on, flags=("name",), value="v", path="/d", detail="now")
        for action in Action
        for on in (Who.ALL, (B, C))
    ]
    remedy = do(*steps, when=when, case="it rains", note="A note.")

    assert from_json(json.loads(json.dumps(remedy.to_json()))) == remedy
    assert "``" not in remedy.text


def test_with_tokens_a_member_keeps_its_certificates_or_gets_a_token():
    assert START_EMPTY.fitted(Joining.TOKENS).text.startswith(
        "If other members have a quorum, move aside all but `trine-certs` in the data directory of "
    )
    assert (
        "move aside the data directory of the other members, and start them with `--join` and a "
        "new token, which `trine token create NAME --data-dir DIR` prints on a running member."
    ) in RECOVER.fitted(Joining.TOKENS).text


def test_in_dqlites_way_a_member_keeps_the_pair_and_gets_an_init_file():
    assert (
        "move aside all but `cluster.crt` and `cluster.key` in the data directory of the other "
        "members, and let them join. An empty member needs the cluster's pair, and an `init.yaml`"
    ) in RECOVER.fitted(Joining.DQLITE).text


@pytest.mark.parametrize("joining", Joining)
def test_json_gives_back_a_fitted_remedy_with_the_same_losses(joining):
    remedy = RECOVER | AFTER_DAMAGE
    fitted = from_json(json.loads(json.dumps(remedy.fitted(joining).to_json())))
    assert fitted == remedy.fitted(joining)
    assert [each.losses for each in fitted.ways] == [each.losses for each in remedy.ways]


def test_a_refusal_is_fitted_to_the_cluster_of_the_member():
    lines, config = [], attrs.evolve(configured(), is_dqlites=True)
    log_refusal(Logger(Sink(lines.append, int)), config, RefusedToStartError("no", START_EMPTY))
    told, fitted = json.loads(lines[0]), START_EMPTY.fitted(Joining.DQLITE)
    assert (from_json(told["ways"]), told["reason"]) == (fitted, fitted.after("no"))


def test_a_step_cannot_hide_that_it_loses_writes():
    with pytest.raises(ValueError, match="recover may lose writes"):
        Step(Action.RECOVER, loses=Loss.NONE)


def test_a_command_quotes_paths_and_never_has_a_name_that_a_member_reported():
    assert do(Step(Action.REJOIN, path="/a b")).text.startswith("Run `trine rejoin '/a b'`.")
    assert Step(Action.MEMBER_ADD, (Named("b2", "$(reboot)"),)).command[3] == "NAME"
    assert Step(Action.MEMBER_REMOVE, (B,)).command == ("trine", "member", "remove", "b2")


def calls_in_server():
    for path in sorted((CHECKOUT / "server").rglob("*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call):
                yield str(path.relative_to(CHECKOUT)), node


def lacks_remedy(path: str, call: ast.Call) -> bool:
    name = ast.unparse(call.func)
    if name == "Finding":
        return path.startswith(("server/doctor/", "server/cli/doctor")) and "findings" not in path
    if name.endswith(".fatal") and ast.unparse(call.args[0]) == "'cannot start'":
        return "ways" not in {each.arg for each in call.keywords}
    has_two = len(call.args) == 2 or any(isinstance(each, ast.Starred) for each in call.args)
    # The client's failover has an error of the same name, and `trine restore` is no start.
    return (
        name in REFUSALS and not has_two and not path.startswith(("server/client/", "server/cli/"))
    )


def test_no_finding_and_no_refusal_lacks_a_remedy():
    found = [
        f"{path}:{call.lineno}" for path, call in calls_in_server() if lacks_remedy(path, call)
    ]
    assert found == []


@pytest.mark.parametrize(
    "source",
    ["Finding('note', 'a', 'b', 'c')", "RefusedToStartError('no')", "log.fatal('cannot start')"],
)
def test_one_without_a_remedy_would_be_noticed(source):
    assert lacks_remedy("server/doctor/diagnosis.py", ast.parse(source).body[0].value)


def test_advice_for_a_person_hides_no_step_that_changes_data_or_members():
    hidden = re.compile(r"trine (rejoin|recover|restore|member|acknowledge|compact)|alarm disarm")
    words = [
        ast.unparse(each)
        for _, call in calls_in_server()
        for each in (
            *(call.args if ast.unparse(call.func) == "by_hand" else ()),
            *(one.value for one in call.keywords if one.arg in ("detail", "note", "case")),
        )
    ]
    assert len(words) > 50
    assert list(filter(hidden.search, words)) == []


def last_remedy(*flags: str) -> tuple[int, list[Step]]:
    urls = ("--listen-client-urls", "--advertise-client-urls")
    told = trine("serve", *(f"{each}=http://127.0.0.1:0" for each in urls), *flags)
    return told.code, list(from_json(json.loads(told.err.splitlines()[-1])["ways"]).ways[0].steps)


def test_the_last_line_of_a_refused_start_has_the_remedy(tmp_path):
    (tmp_path / Procedure.RESTORE.stage).mkdir()
    assert last_remedy(f"--data-dir={tmp_path}") == (2, [Step(Action.REPEAT)])


def test_an_error_of_a_lower_layer_gets_the_remedy_of_its_kind():
    lines = []
    damage = JournalDamaged("journal/1", 7, "a wrong checksum")
    log_refusal(Logger(Sink(lines.append, int)), configured(), damage)
    told = json.loads(lines[0])
    assert (from_json(told["ways"]), told["remedy"]) == (AFTER_DAMAGE, AFTER_DAMAGE.text)
