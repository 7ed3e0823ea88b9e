"""A dialler that is made as in release 0.1.0 wakes its owner with the function of `start`."""

from importlib import import_module
from threading import Event

from net.peers.hello import Contact


def test_a_dialler_wakes_its_owner_with_the_function_that_started_it(tmp_path) -> None:
    dialler = import_module("net.peers.dial").ThreadDialler(None, lambda _: None, lambda *_: None)
    woken, results, url = Event(), [], f"unix://{tmp_path}/absent"
    dialler.start(woken.set)
    dialler.dial(Contact(2, "m2", (url,)), results.append)
    assert woken.wait(30)
    dialler.deliver()
    assert results == [f"{url}: [Errno 2] No such file or directory"]
