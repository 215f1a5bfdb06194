"""Through a handover or a slot move, EXEC returns null exactly if a watched key has changed."""
import concurrent.futures
import contextlib
import itertools
import threading

import pytest
from lib import wait_until
from lib.resp import replies
from lib.scaling import start_cluster
from lib.transactions import key_on, multi

pytestmark = pytest.mark.fixed_slots

# The first command prepares the key. Most of the others leave its value as it was.
CHANGES = ["SET @ v", "DEL @", "SET @ v EX 600", "SET @ v; SET @ v", "DEL @; SET @ v; DEL @", "SET @ v; EXPIRE @ 600", "SET @ v; DEL @"]


def change_owner(deployment, tag, step):
    deployment.wait_until_healthy()
    if step == "handover":
        deployment.hand_over("a")
    else:
        deployment.order("move", "--slot-of", tag, step)


def test_open_watches(sandbox):
    deployment = start_cluster(sandbox, "ab", 2)
    tag, writer, numbers = "{%s}" % key_on(deployment, "a"), deployment.proxy.connect(), itertools.count()
    companions = [[], [key_on(deployment, "a", "near")], [key_on(deployment, "b", "far")]]
    for steps in ["handover"], ["b"], ["a", "handover"]:
        cases, late_changes = [], []
        for change, is_late, others in itertools.product(CHANGES, (False, True), companions):
            key, watcher = tag + str(next(numbers)), deployment.proxy.connect()
            first, *changes = (command.split() for command in change.replace("@", key).split(";"))
            writer.run(*first)
            watcher.run("WATCH", key, *others)
            replies(writer, [] if is_late else changes)
            late_changes += changes if is_late else []
            cases.append((watcher, key, None if changes else [b"OK"], (steps, change, is_late, others)))
        for step in steps:
            change_owner(deployment, tag, step)
        replies(writer, late_changes)
        for watcher, key, expected, case in cases:
            assert multi(watcher, ["SET", key, "new"]) == expected, case
            watcher.close()


def test_a_watch_is_renewed_without_exec_and_in_its_own_database(sandbox):
    """A new primary keeps an inherited watch for only a minute."""
    deployment = start_cluster(sandbox, "a", 2)
    watchers = {key: deployment.proxy.connect() for key in ("same", "changed")}
    for key, watcher in watchers.items():
        replies(watcher, [("SELECT", 1), ("WATCH", key), ("SELECT", 2)])
    for _ in range(2):
        change_owner(deployment, "", "handover")
        wait_until(lambda: deployment.primary("a").info("clients")["watching_clients"] == 2, "the proxy has renewed the watches")
    replies(deployment.proxy.connect(), [("SELECT", 1), ("SET", "changed", 1), ("SELECT", 2), ("SET", "same", 1)])
    assert [multi(watcher, ("INCR", key)) for key, watcher in watchers.items()] == [[2], None]


def test_only_an_unwatched_key_moves(sandbox):
    """The move has ended before WATCH, but the proxy does not know of it yet."""
    deployment = start_cluster(sandbox, "ab", sentinels=1)
    watched, other = ("{%s}" % key_on(deployment, "a", name) for name in ("watched", "other"))
    watcher = deployment.proxy.connect()
    with contextlib.ExitStack() as later:
        with deployment.proxy.paused():
            deployment.order("move", "--slot-of", other, "b")
            later.enter_context(deployment.sentinels[0].paused())
        watcher.run("WATCH", watched)
        assert multi(watcher, ("INCR", other), ("INCR", watched)) == [1, 1]


def test_busy_watchers(sandbox):
    """Two clients have a counter each, and two compete for one."""
    deployment = start_cluster(sandbox, "ab", 2)
    tag, is_over = "{%s}" % key_on(deployment, "a"), threading.Event()
    keys, commits = [tag + name for name in ("one", "two", "both", "both")], [0] * 4

    def count(number):
        connection, key = deployment.proxy.connect(), keys[number]
        while not is_over.is_set():
            connection.run("WATCH", key)
            reply = multi(connection, ["SET", key, int(connection.run("GET", key) or 0) + 1])
            assert reply or keys.count(key) > 1
            commits[number] += reply is not None

    with concurrent.futures.ThreadPoolExecutor(len(keys)) as executor:
        clients = [executor.submit(count, number) for number in range(len(keys))]
        try:
            wait_until(lambda: all(commits), "all clients count")
            for step in "handover", "b", "a", "handover":
                change_owner(deployment, tag, step)
        finally:
            is_over.set()
    for client in clients:
        client.result()
    assert [int(value) for value in deployment.proxy.connect().run("MGET", *keys[:3])] == [*commits[:2], sum(commits[2:])]
