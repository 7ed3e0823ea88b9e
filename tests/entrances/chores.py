"""What an operator does after a batch: scrape, probe, back up, restart, write and read.

Each function raises FindingError if its task fails.
"""

import shutil
import subprocess
import time

from prometheus_client.parser import text_string_to_metric_families

from tests.entrances.catalogue import Listener
from tests.entrances.cluster import PATIENCE_S, Cluster
from tests.entrances.findings import FindingError, Verdict
from tests.entrances.keeper import KEEPER, Keeper
from tests.entrances.plans import MEMBERS, Plan
from tests.entrances.scene import PASSWORD
from tests.entrances.writer import PREFIX, PREFIX_END

INTERNAL_ERRORS = "trine_internal_errors_total"
_COMPARISONS = 30


def scrape(cluster: Cluster, keeper: Keeper) -> None:
    """Parse the metrics of each member, which must count no internal error."""
    for number, member in enumerate(cluster.members):
        if not member.is_expected:
            continue
        page = keeper.page(number, Listener.METRICS, "/metrics")
        try:
            families = list(text_string_to_metric_families(page.decode()))
        except ValueError as error:
            cause = "/metrics is not in Prometheus's format"
            raise FindingError(Verdict.CHORE_FAILED, cause, str(error)[:1500]) from error
        samples = [each for family in families for each in family.samples]
        if any(each.value for each in samples if each.name == INTERNAL_ERRORS):
            raise member.internal_error()


def probe(keeper: Keeper) -> None:
    """Ask each member what Kubernetes and an operator ask."""
    # An alarm of a kind that stops nothing may stand, and /health reports it.
    probes = ["/livez", "/readyz"] + ["/health"] * (not keeper.call("Alarm").alarms)
    for number in range(MEMBERS):
        for path in probes:
            keeper.page(number, Listener.CLIENT, path)
        keeper.call("Status", on=number)
    keeper.page(0, Listener.METRICS, "/status")


def back_up(cluster: Cluster, plan: Plan) -> None:
    """Save a snapshot, and restore it."""
    file, restored = cluster.home / "snapshot", cluster.home / "restored"
    cluster.command(
        "snapshot", "save", str(file), f"--format={'trine' if plan.number % 5 == 2 else 'etcd'}",
        f"--endpoints={cluster.members[plan.number % MEMBERS].endpoint}",
        f"--command-timeout={PATIENCE_S}s", *[f"--user={KEEPER}:{PASSWORD}"] * plan.has_users,
    )  # fmt: skip
    cluster.command("snapshot", "restore", str(file), f"--data-dir={restored}")
    file.unlink()
    shutil.rmtree(restored)


def compare_members(keeper: Keeper) -> None:
    """Require one hash of all members' states, before a restart could hide a difference.

    Leases end and members publish meanwhile, so the hashes need to be equal only once.
    """
    for _ in range(_COMPARISONS):
        hashes = []
        for number in range(MEMBERS):
            keeper.call("Range", on=number, key=b"applied")
            answer = keeper.call("Hash", on=number)
            hashes.append((answer.header.revision, answer.hash))
        if len(set(hashes)) == 1:
            return
        time.sleep(0.1)
    raise FindingError(Verdict.DIFFERENT, "", f"revision and hash of each member: {hashes}")


def start_again(cluster: Cluster, keeper: Keeper, plan: Plan) -> None:
    """Start the stopped members with the flags of a batch, and write on each."""
    for number in range(MEMBERS):
        cluster.launch(number, plan)
    for number in range(MEMBERS):
        keeper.call("Range", on=number, key=b"started")
    keeper.clear_alarms(may_be_corrupt=False)
    for number in range(MEMBERS):
        keeper.call("Put", on=number, key=b"started")


def verify(keeper: Keeper, acknowledged: dict[bytes, int]) -> int:
    """Find each put on each member; return how many were deleted and compacted, and so unknown.

    A request may delete all keys, so a put is looked for at its own revision.
    """
    unknown: set[bytes] = set()
    for number in range(MEMBERS):
        kvs = keeper.call("Range", on=number, key=PREFIX, range_end=PREFIX_END).kvs
        present = {each.key: (each.value, each.mod_revision) for each in kvs}
        for key, revision in acknowledged.items():
            then = keeper.call("Range", "compacted", on=number, key=key, revision=revision)
            if then is None:
                # An attempt that timed out may be applied after the one that was acknowledged.
                if key not in present:
                    unknown.add(key)
                elif present[key] < (key, revision):
                    detail = f"m{number + 1} has {present[key]}, not revision {revision}"
                    raise FindingError(Verdict.LOST_WRITE, "an older version is there", detail)
            elif [(each.value, each.mod_revision) for each in then.kvs] != [(key, revision)]:
                detail = f"m{number + 1} lacks {key!r}, which was put at revision {revision}"
                detail += f"; it answers {then}"
                raise FindingError(Verdict.LOST_WRITE, "it is not at its revision", detail)
    return len(unknown)


def remove_member(cluster: Cluster, keeper: Keeper, plan: Plan) -> None:
    """Remove a running member, which must end by itself, and write on the others."""
    keeper.restore_members(spare=0)
    number = (plan.seed + plan.number) % MEMBERS
    member, others = cluster.members[number], [n for n in range(MEMBERS) if n != number]
    member.is_expected = False
    keeper.call("MemberRemove", "not found", on=others[0], ID=keeper.member_ids[number])
    try:
        code = member.wait_ended(PATIENCE_S)
    except subprocess.TimeoutExpired:
        raise FindingError(Verdict.CHORE_FAILED, "a removed member does not end") from None
    if code:
        raise member.ending(code)
    for other in others:
        keeper.call("Put", on=other, key=b"removed")
