"""Rates, writers, watchers and keys that are rewritten fast, on a state and a clock of the test."""

import attrs
import pytest
import trio
from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.parser import text_string_to_metric_families
from trio.testing import MockClock

from core.events.watch_types import WatchCreate, WatchStream
from core.model.operations import Compact, DeleteRange, Put, Txn
from core.mvcc.state import State
from core.node import Node
from core.quotas.accounts import Cell
from server.doctor import writers
from server.doctor.activity import Activity
from server.doctor.facts import from_json, to_json
from server.doctor.meter import Meter
from server.doctor.watchers import Watched, Watchers, digest_of
from server.http.metric_resources import ResourceFamilies
from server.management import readings
from server.management.readings import Readings
from sim.environment.swapping import swapped
from tests.support.driver_world import CONFIG
from tests.support.random_states import do
from tests.support.stored_objects import entry, widget, written_by

WIDGETS = b"/registry/example.com/widgets/"


@pytest.fixture(autouse=True)
def _cpu_time_does_not_count():
    with swapped(writers, "READING_S_MAX", 60), swapped(readings, "REST_FACTOR", 0):
        yield


class World:
    def __init__(self, *limits):
        self.state, self.now_s, self.others = State(), 0, []
        self.node = Node(self.state, attrs.evolve(CONFIG, limits=limits))
        self.readings = Readings(self.node, lambda: self.now_s)

    def run(self, seconds, commands_of=lambda second: ()):
        for _ in range(seconds):
            self.do(*commands_of(self.now_s))
            self.now_s += 1
            self.readings.tick(trio.run)

    def do(self, *commands):
        do(self.state, *commands)
        while self.node.quotas.due_at <= self.state.change_count:
            self.node.quotas.work()

    def activity(self, *instruments):
        async def others():
            return self.others

        async def measure():
            return await Meter(self.node, self.readings, "m1", others).activity()

        return trio.run(measure, clock=MockClock(autojump_threshold=0), instruments=instruments)

    def metrics(self):
        registry = CollectorRegistry()
        registry.register(ResourceFamilies(self.node, lambda: self.readings.last_report))
        families = text_string_to_metric_families(generate_latest(registry).decode())
        return [sample for family in families for sample in family.samples]


def loop(second):
    """One widget 50 times a second, whose entry of managedFields never changes."""
    return [Put(WIDGETS + b"shop/name", written_by("loop", 50 * second + n)) for n in range(50)]


def test_a_loop_is_named_with_its_rate_and_is_gone_after_it_ends():
    world = World()
    world.do(Put(b"/registry/pods/shop/name", b"v"), Put(b"flat", b"v"))
    world.run(7)
    world.run(10, loop)
    activity = world.activity()
    assert from_json(Activity, to_json(activity)) == activity
    assert [
        (r.name, r.keys, r.old_versions, activity.per_s(r.writes), r.writers) for r in activity.rows
    ] == [
        ("", 1, 0, 0, ()),
        ("widgets.example.com", 1, 499, 50, ("loop",)),
        ("pods", 1, 0, 0, ()),
    ]
    assert activity.total.size_bytes == world.state.resident_bytes
    assert "shop" not in str(activity)
    world.run(10)
    assert (world.activity().total.writes, world.activity().rows[1].writers) == (0, ())


def test_only_a_single_key_that_stays_busy_is_rewritten_fast():
    world = World()
    world.run(20)
    world.run(10, loop)
    assert world.activity().rewritten == ()
    world.run(5, loop)
    (key,) = world.activity().rewritten
    assert (key.prefix, key.writes_per_s, key.writer) == (WIDGETS.decode(), 50, "loop")
    puts = tuple(Put(b"/many/%d" % number, b"") for number in range(50))
    world.run(20, lambda _: [*puts, *[Txn((), puts, ())] * 4])
    assert world.activity().rewritten == ()


def test_deleted_and_compacted_versions_name_no_writer():
    world = World()
    world.run(1, loop)
    world.do(Compact(world.state.revision, False), DeleteRange(WIDGETS + b"shop/name"))
    assert [(row.writes, row.writers) for row in world.activity().rows] == [(51, ())]


def test_an_object_too_large_to_compare_names_its_writer_by_the_time():
    def large(second):
        managed = entry("loop", {"f:spec": {}}, second)
        return [Put(WIDGETS + b"w", widget([n] * writers.NODES_MAX, managed)) for n in range(20)]

    world = World()
    world.run(10, large)
    assert world.activity().rows[0].writers == ("loop",)


def test_reading_values_ends_when_its_time_is_used_up():
    world = World()
    world.do(*(Put(b"/r%d/k" % number, written_by("a", 0)) for number in range(3)))
    with swapped(writers, "READING_S_MAX", 0):
        assert sum(len(row.writers) for row in world.activity().rows) == 1


def test_watchers_of_all_members_that_answer_are_added():
    world = World()
    world.do(Put(WIDGETS + b"w", b""))
    world.node.hub.open(stream := WatchStream(), 0)
    for key in (WIDGETS, WIDGETS + b"shop/", b"/empty/"):
        world.node.hub.create(world.state, stream, WatchCreate(key, key + b"\xff"))
    world.others = [Watchers(5, (Watched(digest_of(WIDGETS), 4),)), None]
    found = world.activity()
    assert (found.rows[0].watchers, found.total.watchers) == (6, 8)
    assert (found.members_asked, found.members) == (2, 3)


def test_rows_and_series_are_bounded_and_include_the_largest():
    world = World(("", "1MiB"))
    world.do(*(Put(b"/registry/a.b/r%d/k" % number, bytes(number)) for number in range(900)))
    activity = world.activity()
    assert (activity.resources, len(activity.rows) <= 400, len(activity.limits)) == (900, True, 100)
    assert "r899.a.b" in [row.name for row in activity.rows]
    assert activity.limits[0].prefix == "/registry/a.b/r899/"
    world.run(readings.READING_S)
    samples = world.metrics()
    assert len(samples) <= 6 * 30 + 2 * 20 + 3
    assert sum(each.labels.get("prefix") == "/registry/a.b/r899/" for each in samples) == 8


def test_many_resources_are_read_in_slices_and_not_by_a_scrape():
    world, read = World(("", "1MiB"), ("/registry/", "1GiB")), [0]
    world.do(*(Put(b"/registry/a.b/r%d/k" % number) for number in range(1_000)))
    world.run(readings.READING_S)

    def counting(cell, count=Cell.count):
        read[-1] += 1
        return count(cell)

    class Slices(trio.abc.Instrument):
        def before_task_step(self, task):
            read.append(0)

    with swapped(Cell, "count", counting):
        assert (len(world.metrics()) > 100, read) == (True, [0])
        assert world.activity(Slices()).resources == 1_000
    assert (sum(read), max(read)) == (2_000, 250)


def test_prefixes_stay_text_in_labels_and_no_series_repeats():
    world = World()
    world.do(Put(b'/"}\n\xff/k', b""), Put(b'/"}\n\\xff/k', b""))
    keys = [each.labels for each in world.metrics() if each.name == "trine_resource_keys"]
    assert keys == [{"prefix": '/"}\\n\\xff/', "resource": ""}]
