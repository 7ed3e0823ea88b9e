"""Wrong passwords slow down later attempts, but hardly clients that know their password."""

from attrs import define, field

from net.etcd.login_queue import (
    AT_ONCE_MAX,
    BURST_MAX,
    DELAY_MS_MAX,
    WAITING_MAX,
    LoginQueue,
    Source,
)

GUESSER, CLIENT = Source("192.0.2.1", "root"), Source("192.0.2.2", "root")


@define
class Clock:
    """Attempts with wrong passwords, each checked in no time."""

    queue: LoginQueue = field(factory=LoginQueue)
    now_ms: int = 0
    checked_ms: list[int] = field(factory=list[int])

    def guess(self) -> None:
        """Make one more attempt, which fails once it is checked."""

        def check() -> None:
            self.checked_ms.append(self.now_ms)

        assert self.queue.enter(GUESSER, check, self.now_ms)

    def run(self, until_ms: int) -> None:
        while self.now_ms < until_ms:
            done = len(self.checked_ms)
            self.queue.tick(self.now_ms)
            for _ in range(len(self.checked_ms) - done):
                self.queue.checked(GUESSER, is_right=False, now_ms=self.now_ms)
            self.now_ms += 50


def test_after_three_wrong_passwords_each_guess_takes_longer_up_to_a_second() -> None:
    clock = Clock()
    for _ in range(3):
        clock.guess()
        clock.queue.checked(GUESSER, is_right=False, now_ms=0)
    for _ in range(WAITING_MAX):
        clock.guess()
    clock.run(20_000)
    assert clock.checked_ms[:9] == [0, 0, 0, 250, 750, 1_750, 2_750, 3_750, 4_750]
    assert len(clock.checked_ms) < 9 + 20_000 // DELAY_MS_MAX


def test_a_client_elsewhere_and_another_user_do_not_wait() -> None:
    clock = Clock()
    for _ in range(20):
        clock.guess()
        clock.queue.checked(GUESSER, is_right=False, now_ms=0)
    for source in (CLIENT, GUESSER._replace(user="ann")):
        checked: list[Source] = []
        assert clock.queue.enter(source, lambda to=source, on=checked: on.append(to), 0)
        assert checked == [source]


def test_a_right_password_lets_the_others_through() -> None:
    queue, begun = LoginQueue(), list[int]()
    for number in range(20):
        assert queue.enter(CLIENT, lambda number=number: begun.append(number), 0)
    assert begun == [*range(AT_ONCE_MAX)]
    for _ in range(20):
        assert queue.checked(CLIENT, is_right=True, now_ms=0) == 0
    assert begun == [*range(20)]
    assert queue.next_due_ms() is None


def test_more_attempts_than_may_wait_are_refused() -> None:
    queue = LoginQueue()
    entered = [queue.enter(GUESSER, lambda: None, 0) for _ in range(BURST_MAX + 20)]
    assert entered.count(True) == BURST_MAX + AT_ONCE_MAX


def test_fewer_may_wait_after_wrong_passwords() -> None:
    queue = LoginQueue()
    for _ in range(3):
        queue.checked(GUESSER, is_right=False, now_ms=0)
    entered = [queue.enter(GUESSER, lambda: None, 0) for _ in range(WAITING_MAX + 20)]
    assert entered.count(True) == WAITING_MAX


def test_a_wrong_password_is_known_again_only_while_its_series_is_slowed() -> None:
    queue, known = LoginQueue(), list[bool]()
    for is_right in (False, False, False, True):
        queue.checked(GUESSER, is_right=is_right, now_ms=0, fingerprint=7)
        known.append(queue.is_repeated(GUESSER, 7))
        assert not queue.is_repeated(GUESSER, 8)
        assert not queue.is_repeated(CLIENT, 7)
    assert known == [False, False, True, False]
