"""Users with few rights get from Trine what they get from etcd, while their rights change.

Trine is in this process. Each planted mistake in its checks has to show in the same sequence.
"""

from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing
from pathlib import Path

import pytest

from core.auth import changes, permissions, rights
from core.auth.permissions import Identity
from core.auth.users import Auth
from core.model.errors import Failure
from core.model.operations import Operation, Txn
from core.mvcc.state import State
from sim.environment.swapping import swapped
from tests.differential import peers
from tests.differential.gateway_endpoint import GatewayEndpoint
from tests.differential.trace import Outcome, Refused
from tests.differential.users import Drawer, Endpoint, Player, Step, World, first_difference

SIZE_PLANTED = 3_000
"""Operations within which a planted mistake must show."""
FLAGS = ("--bcrypt-cost=4", "--auth-token-ttl=86400")
NAMES = ("trine", "etcd")
Record = tuple[Drawer, list[Outcome]]


@pytest.fixture(scope="module")
def record(
    etcd_binary: Path,
    sequence_seed: int,
    sequence_size: int,
    tmp_path_factory: pytest.TempPathFactory,
) -> Record:
    """A sequence, with etcd's answers."""
    drawer = Drawer(sequence_seed)
    steps = drawer.sequence(sequence_size)
    with peers.etcd(etcd_binary, tmp_path_factory.mktemp("etcd"), *FLAGS) as address:
        endpoint = Endpoint(address)
        answered = Player(endpoint).play(steps)
        endpoint.close()
    return drawer, answered


def test_each_user_gets_the_answers_that_etcd_gives(record: Record) -> None:
    drawer, answered = record
    told = first_difference(drawer.steps, drawer.player.outcomes, answered, NAMES)
    assert not told, told


def test_the_gateway_gives_each_user_the_answers_that_etcds_gives(
    record: Record, etcd_binary: Path, tmp_path: Path
) -> None:
    """JSON costs several times as much as gRPC, so it plays the first third of the sequence."""
    steps = record[0].steps[: len(record[0].steps) // 3]

    def play(address: str) -> list[Outcome]:
        with closing(GatewayEndpoint(address)) as endpoint:
            return Player(endpoint).play(steps)

    with (
        peers.trine(tmp_path, *FLAGS) as ours,
        peers.etcd(etcd_binary, tmp_path, *FLAGS) as theirs,
        ThreadPoolExecutor(2) as pool,
    ):
        outcomes = list(pool.map(play, (ours, theirs)))
    told = first_difference(steps, *outcomes, NAMES)
    assert not told, told


def test_users_are_refused_and_permitted_often_by_each_kind_of_request(record: Record) -> None:
    drawer, _ = record
    denied, done = Counter[str](), Counter[str]()
    for step, outcome in zip(drawer.steps, drawer.player.outcomes, strict=True):
        if step.client in ("ann", "bob"):
            is_denied = isinstance(outcome, Refused) and "permission denied" in outcome.text
            (denied if is_denied else done)[step.call.method] += 1
    for method in ("Range", "Put", "DeleteRange", "Txn"):
        assert min(denied[method], done[method]) >= 20, method


def ranges_by_their_first_key() -> AbstractContextManager[None]:
    """A range is permitted if its first key is."""

    def cover(self: rights.Spans, key: bytes, _: bytes) -> bool:
        return real(self, key, b"")

    real = rights.Spans.cover
    return swapped(rights.Spans, "cover", cover)


def rights_are_merged_once() -> AbstractContextManager[None]:
    """A change of roles leaves what was merged before."""

    def changed(self: Auth) -> None:
        self.revision += 1

    return swapped(Auth, "changed", changed)


def compares_are_free() -> AbstractContextManager[None]:
    """A transaction may compare keys that its user may not read."""
    return _transactions_checked_without(compares=())


def only_one_branch_counts() -> AbstractContextManager[None]:
    """A transaction is checked by its first branch alone."""
    return _transactions_checked_without(failure=())


def _transactions_checked_without(**parts: tuple[()]) -> AbstractContextManager[None]:
    def refusal(state: State, who: Identity, op: Operation) -> Failure | None:
        return real(state, who, op._replace(**parts) if isinstance(op, Txn) else op)

    real = permissions._operation_refusal
    return swapped(permissions, "_operation_refusal", refusal)


def a_role_stays_with_its_users() -> AbstractContextManager[None]:
    """What a role permits outlives the role."""
    return swapped(changes, "_without", lambda user, _: user)


PLANTED: list[Callable[[], AbstractContextManager[None]]] = [
    ranges_by_their_first_key,
    rights_are_merged_once,
    compares_are_free,
    only_one_branch_counts,
    a_role_stays_with_its_users,
]


@pytest.mark.parametrize("planted", PLANTED, ids=lambda planted: planted.__name__)
def test_a_planted_mistake_differs_from_etcd(
    planted: Callable[[], AbstractContextManager[None]], record: Record
) -> None:
    drawer, answered = record
    steps: list[Step] = drawer.steps[:SIZE_PLANTED]
    with planted():
        ours = Player(World()).play(steps)
    assert first_difference(steps, ours, answered[:SIZE_PLANTED], NAMES)
