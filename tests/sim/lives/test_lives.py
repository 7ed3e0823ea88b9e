import pytest

from sim.lives.drawing import draw
from sim.lives.life import LifeError, parse
from sim.lives.simulated.site import simulate
from sim.lives.verdicts import Promise


@pytest.mark.parametrize("seed", range(5))
def test_the_text_of_a_drawn_life_reads_back(seed):
    life = draw(seed, has_old_release=True)
    assert parse(str(life)) == life


def test_a_mistake_gets_its_line_and_the_valid_choices():
    with pytest.raises(LifeError) as raised:
        parse("found members=3\n\noutage how=power\n")
    assert str(raised.value) == (
        "line 3: unknown variant of outage 'power'; choose one of: usual, leader, all"
    )


@pytest.mark.full
def test_a_member_with_a_cut_store_heals_and_the_life_repeats_exactly():
    life = parse("found members=3\ndamage how=cut\n")
    first, second = simulate(life), simulate(life)
    assert (first.seen, first.taken) == ("", 1)
    assert first.lines == second.lines


_FLAG_STAYS = "found members=3\nrecover how=force_new_cluster\nexchange_volumes\n"


@pytest.mark.full
def test_force_new_cluster_does_not_act_on_the_volume_of_another_member():
    played = simulate(parse(_FLAG_STAYS))
    assert (played.seen, played.taken, played.remedies) == ("", 2, 1)


@pytest.mark.full
def test_a_life_shows_the_split_if_it_does(monkeypatch):
    monkeypatch.setattr("server.restore.at_start.require_owner", lambda *_, **__: None)
    assert simulate(parse(_FLAG_STAYS)).broken is Promise.KEEPS_WRITES
