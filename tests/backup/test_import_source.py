"""What happens at the source of an import: it must never be taken for a replica, and never end with less than the source has."""
import contextlib
import fcntl
import os
import pty
import signal
import socket
import termios
import threading
import time

import pytest
import redis

from lib import succeeds, wait_until
from lib.datasets import PeerCluster, run_all, run_tool, sharded, wait_for_output
from lib.imports import cut_over, start_import, type_line

BRIEF = ("--quiet-for", 1)


@pytest.fixture(params=["redis7", "redis8", "valkey", "torc", "released"])
def program(request):
    """Each server that can be a source."""
    if request.param == "released":
        return str(request.getfixturevalue("released") / "torc-server")
    return None if request.param == "torc" else request.getfixturevalue(request.param).server


def follow(sandbox, source, *options):
    """Returns a new target, and its import."""
    target = sandbox.server()
    return target, start_import(sandbox, "--server", target.address, source.address, *options)


def refusal(sandbox, source, *options):
    """The output of an import that must fail, and leave its target alone."""
    target = sandbox.server()
    target.run("SET", "old", 1)
    status, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", source.address, *options)
    assert status == 1 and target.run("KEYS", "*") == ["old"], output
    return output


def arrives(source, target, key):
    source.run("SET", key, 1)
    wait_until(lambda: target.run("EXISTS", key), key + " has arrived")


# --- it is no replica ---

def test_wait_and_failover_ignore_it(sandbox, program):
    """The import outlasts the failover, and follows the new primary through the old one."""
    source, replica = sandbox.server(program=program), sandbox.server(program=program)
    target, process = follow(sandbox, source, *BRIEF)
    wait_until(lambda: program is None or source.info("replication")["master_repl_offset"], "the offset 0 is no complete copy")
    client = source.client(single_connection_client=True)
    client.set("before", 1)
    wait_until(lambda: target.run("EXISTS", "before"), "the write has arrived")
    assert client.wait(1, 300) == 0
    replica.follow(source)
    source.run("FAILOVER")
    wait_until(lambda: source.follows(replica), "the real replica has taken over")
    arrives(replica, target, "after")
    cut_over(process)


def test_min_replicas_of_a_peer_is_refused(sandbox, peer):
    source = sandbox.server("--min-replicas-to-write", 1, program=peer.server)
    assert "would count the import" in refusal(sandbox, source)
    follow(sandbox, source, "--count-as-replica")[1].kill()
    source.run("CONFIG", "SET", "min-replicas-to-write", 0)
    process = follow(sandbox, source)[1]
    source.run("CONFIG", "SET", "min-replicas-to-write", 1)
    assert process.wait() == 1 and "would count the import" in process.log()


def test_torc_does_not_count_it(sandbox):
    source = sandbox.server("--min-replicas-to-write", 1)
    follow(sandbox, source)
    assert source.info("replication")["connected_slaves"] == 0 and source.run("ROLE")[2] == []
    with pytest.raises(redis.ResponseError, match="NOREPLICAS"):
        source.run("SET", "key", 1)
    with pytest.raises(redis.ResponseError, match="requires connected replicas"):
        source.run("FAILOVER")


def test_a_backup_is_no_replica(sandbox, program):
    source = sandbox.server("--rdb-key-save-delay", 1_000_000, program=program)
    run_all(source.client(), [("SET", i, i) for i in range(100)] + [("CONFIG", "SET", "min-replicas-to-write", 1)])
    backup = sandbox.spawn("backup", sandbox.program("torc-ctl"), "--server", source.address, "backup", sandbox.folder / "backup")
    wait_until(lambda: source.info("persistence")["rdb_bgsave_in_progress"], "the snapshot has begun")
    assert source.run("WAIT", 1, 100) == 0 and not succeeds(source.run, "SET", "key", 1)
    assert program or source.info("replication")["connected_slaves"] == 0
    backup.kill()


def test_redis_sentinel_does_not_list_it(sandbox, peer):
    source, replica = sandbox.server(program=peer.server), sandbox.server(program=peer.server)
    follow(sandbox, source)
    replica.follow(source)
    sentinel = sandbox.sentinel(program=peer.server, config=["sentinel monitor main %s %d 1" % (source.host, source.port)])
    wait_until(lambda: sentinel.client().sentinel_slaves("main"), "the sentinel has read the replicas")
    assert [listed["port"] for listed in sentinel.client().sentinel_slaves("main")] == [replica.port]


# --- the cutover ---

def test_deletions_are_writes_and_expiry_is_not(sandbox, program):
    source = sandbox.server(program=program)
    run_all(source.client(), [("SET", "token:%d" % i, 1) for i in range(3000)])
    process = follow(sandbox, source, *BRIEF)[1]
    type_line(process, "cutover")
    tokens = iter(range(3000))
    wait_until(lambda: source.run("GETDEL", "token:%d" % next(tokens)) and "(a deletion)" in process.log(), "it refuses", pause_s=0.05)
    commands = [("SET", "brief:%d" % i, 1, "PX", 100 * i) for i in range(1, 100)]
    if succeeds(source.run, "HPERSIST", "x", "FIELDS", 1, "f"):
        for i in range(1, 100):
            commands += [("HSET", "hash:%d" % i, "f", 1), ("HPEXPIRE", "hash:%d" % i, 100 * i, "FIELDS", 1, "f")]
    run_all(source.client(), commands)
    cut_over(process)
    assert source.info("stats")["expired_keys"]


def test_a_rare_writer_is_awaited(sandbox):
    """It writes every 3 s, each time on a new connection. Later one stays connected, and is named."""
    source = sandbox.server()
    target, process = follow(sandbox, source)
    for order in range(3):
        time.sleep(3 * bool(order))
        arrives(source, target, "order:%d" % order)
        if order == 1:
            type_line(process, "cutover")
    wait_for_output(process, "still gets writes (SET order:2)")
    client = source.client()
    client.set("last", 1)
    cut_over(process)
    assert "are still connected to the source" in process.log()


def test_a_write_while_the_target_is_saved(sandbox):
    """The target is marked as incomplete again."""
    source, target = sandbox.server(), sandbox.server("--save", "3600 1", "--rdb-key-save-delay", 600_000_000)
    run_all(source.client(), [("SET", i, i) for i in range(100)])
    process = start_import(sandbox, "--server", target.address, source.address, *BRIEF)
    type_line(process, "cutover")
    wait_until(lambda: target.info("persistence")["rdb_bgsave_in_progress"], "the target is being saved")
    source.run("SET", "late", 1)
    target.run("CONFIG", "SET", "rdb-key-save-delay", 0)
    wait_for_output(process, "still gets writes (SET late)")
    assert "torc-ctl import --server %s %s" % (target.address, source.address) in refusal(sandbox, target)
    cut_over(process)
    assert target.run("EXISTS", "late")


# --- whole ---

def test_an_open_slot_on_another_node(sandbox, redis8):
    """It is found before the import, and while it follows."""
    cluster = PeerCluster(sandbox, redis8.server)
    owner, taker, bystander = cluster.servers
    process = follow(sandbox, bystander)[1]
    taker.run("CLUSTER", "SETSLOT", 7, "IMPORTING", owner.run("CLUSTER", "MYID"))
    assert process.wait() == 1
    for output in (process.log(), refusal(sandbox, bystander), refusal(sandbox, bystander, "--scan")):
        assert "slot 7 is open on " + taker.address in output


def test_a_node_that_knows_only_a_part_of_its_cluster(sandbox):
    named, other, unknown = [sandbox.server("--cluster-enabled", "yes") for _ in range(3)]
    part = "epoch 1\nshard a %s 0-999\nshard b %s 1000-1999\n" % (named.address, other.address)
    named.run("CLUSTER", "SETMAP", part)
    other.run("CLUSTER", "SETMAP", part + "shard c %s 2000-16383\n" % unknown.address)
    assert "its nodes disagree: " + other.address in refusal(sandbox, named)


def test_a_source_whose_restore_was_interrupted(sandbox):
    source = sandbox.server()
    source.run("TRANSFER", "MARK", "restore", "torc-ctl restore monday")
    assert "torc-ctl restore monday" in refusal(sandbox, source)


def test_keys_without_an_owner_are_named(sandbox, redis7):
    source, target = sandbox.server("--cluster-enabled", "yes", "--cluster-port", sandbox.port(), "--cluster-require-full-coverage", "no",
                                    program=redis7.server), sandbox.server()
    source.run("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_until(lambda: succeeds(source.run, "SET", "a", 1), "the cluster is up")
    source.run("CLUSTER", "DELSLOTS", 15495)
    for method in ([], ["--scan"]):
        status, output = run_tool(sandbox, "torc-ctl", "--yes", "--server", target.address, "import", source.address, "--no-follow", *method)
        assert status == 0 and "have no owner" in output and 'leaves out: 1, such as "a"' in output, output


# --- current ---

def test_a_failover_in_a_cluster(sandbox, redis7):
    cluster, bus_port = PeerCluster(sandbox, redis7.server), sandbox.port()
    old, new = cluster.servers[0], sandbox.server("--cluster-enabled", "yes", "--cluster-port", bus_port, program=redis7.server)
    old.run("CLUSTER", "MEET", new.host, new.port, bus_port)
    wait_until(lambda: succeeds(new.run, "CLUSTER", "REPLICATE", old.run("CLUSTER", "MYID")), "the new node knows its primary")
    wait_until(lambda: new.follows(old) and "cluster_slots_assigned:16384" in new.run("CLUSTER", "INFO"), "it is a replica")
    target, process = follow(sandbox, old, *BRIEF)
    arrives(old, target, "{a}before")
    new.run("CLUSTER", "FAILOVER", "TAKEOVER")
    wait_for_output(process, "failed over from %s to %s" % (old.address, new.address))
    wait_until(lambda: succeeds(new.run, "SET", "{a}after", 1), "the new primary takes writes")
    wait_until(lambda: target.run("EXISTS", "{a}after"), "its write has arrived")
    cut_over(process)


def test_a_failover_of_a_torc_shard(sandbox):
    source = sharded(sandbox, 2, members=2)
    target, process = follow(sandbox, source.primary("shard0"), *BRIEF)
    source.hand_over("shard1")
    wait_for_output(process, "to %s." % source.primary("shard1").address)
    arrives(source.primary("shard1"), target, "{a}after")
    cut_over(process)


def test_a_promoted_replica(sandbox, redis7):
    """The old primary gets no more writes, but is no reason to cut over. When it has gone, the import follows the new one."""
    old, new = sandbox.server(program=redis7.server), sandbox.server(program=redis7.server)
    new.follow(old)
    target, process = follow(sandbox, old, *BRIEF, "--source-timeout", 3)
    new.run("REPLICAOF", "NO", "ONE")
    type_line(process, "cutover")
    wait_for_output(process, "not possible now, because the replica %s was promoted" % new.address)
    old.kill()
    arrives(new, target, "after")
    cut_over(process)


def test_an_old_primary_that_returns(sandbox, redis7):
    """It was silent for so long that the import turned to its detached replica. Its clients may have stayed."""
    old, new = sandbox.server(program=redis7.server), sandbox.server(program=redis7.server)
    new.follow(old)
    target, process = follow(sandbox, old, *BRIEF, "--source-timeout", 0)
    new.run("REPLICAOF", "NO", "ONE")
    with old.paused():
        wait_for_output(process, "has failed over")
        arrives(new, target, "after")
    type_line(process, "cutover")
    wait_for_output(process, "not possible now, because %s no longer replicates %s" % (new.address, old.address))
    old.follow(new)
    cut_over(process)


def test_a_source_that_is_a_replica(sandbox, redis7):
    """Its primary is silent, it is detached, and at last its link is down."""
    primary, source = sandbox.server(program=redis7.server), sandbox.server(program=redis7.server)
    source.follow(primary)
    process = follow(sandbox, source, *BRIEF, "--source-timeout", 0)[1]
    with primary.paused():
        type_line(process, "cutover")
        wait_for_output(process, "not possible now, because %s is a replica whose primary cannot be asked" % source.address)
    source.run("REPLICAOF", "NO", "ONE")
    type_line(process, "cutover")
    wait_for_output(process, "not possible now, because %s no longer replicates" % source.address)
    source.run("REPLICAOF", primary.host, sandbox.port())
    type_line(process, "cutover")
    wait_for_output(process, "not possible now, because %s is a replica whose link to its primary is down" % source.address)
    assert "link to its primary is down" in refusal(sandbox, source, "--scan")


class MutingRelay:
    """Stands before a server. After mute(), the replication links that exist stay open and carry nothing."""

    def __init__(self, sandbox, server):
        self.server, self.listener, self.links, self.muted = server, socket.create_server(("127.0.0.1", 0)), [], []
        self.address = "127.0.0.1:%d" % self.listener.getsockname()[1]
        sandbox.on_close(self.listener.close)
        sandbox.on_close(self.listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                ends = self.listener.accept()[0], socket.create_connection((self.server.host, self.server.port))
                for pair in (ends, ends[::-1]):
                    threading.Thread(target=self.forward, args=pair, daemon=True).start()

    def forward(self, source, target):
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                if b"PSYNC\r\n" in data:
                    self.links.append(source)
                if target not in self.muted:
                    target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def mute(self):
        self.muted = list(self.links)


def test_a_silent_link(sandbox):
    source = sandbox.server()
    relay = MutingRelay(sandbox, source)
    target, process = follow(sandbox, relay, *BRIEF)
    relay.mute()
    source.run("SET", "unheard", 1)
    cut_over(process)
    assert "nothing arrived for 10 s" in process.log() and target.run("EXISTS", "unheard")


# --- interruptions ---

def test_a_stream_that_cannot_be_continued_is_copied_again(sandbox, redis7):
    """But a source that comes back empty does not empty the target."""
    source = sandbox.server("--repl-backlog-size", "16kb", program=redis7.server)
    source.run("SET", "gone", 1)
    target, process = follow(sandbox, source)
    with process.paused():
        source.run("CLIENT", "KILL", "TYPE", "replica")
        run_all(source.client(), [("DEL", "gone")] + [("SET", i, "x" * 10000) for i in range(100)])
    wait_for_output(process, "kill -USR1", 2)
    assert "Copying everything again" in process.log() and target.run("DBSIZE") == 100
    source.restart()
    assert process.wait() == 1 and "may have lost data" in process.log() and target.run("DBSIZE") == 100


def test_a_source_that_stays_away_and_a_killed_import(sandbox):
    source = sandbox.server()
    source.run("SET", "key", 1)
    source.run("SAVE")
    target, process = follow(sandbox, source, "--source-timeout", 1)
    source.kill()
    assert process.wait() == 1 and "--source-timeout has passed" in process.log() and "incomplete" in process.log()
    source.start()
    words = ("--server", target.address, source.address, *BRIEF)
    start_import(sandbox, *words).kill()
    assert "torc-ctl import --server %s %s" % (target.address, source.address) in refusal(sandbox, target)
    cut_over(start_import(sandbox, *words))
    assert target.run("GET", "key") == "1"


def test_in_the_background_of_a_terminal(sandbox):
    """The operator types there, the terminal stops background jobs that print, and at last it hangs up."""
    source, target, pid_file = sandbox.server(), sandbox.server(), sandbox.folder / "pid"
    source.run("SET", "first", 1)
    keyboard, terminal = pty.openpty()
    line = "stty tostop; %s --yes --server %s import %s & echo $! >%s; sleep 100" % (
        sandbox.program("torc-ctl"), target.address, source.address, pid_file)
    shell = sandbox.spawn("shell", "bash", "-mc", line, stdin=terminal, stdout=terminal, stderr=terminal, start_new_session=True,
                          preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))
    os.close(terminal)
    wait_until(lambda: pid_file.exists() and pid_file.read_text(), "the import has started")
    handle = os.pidfd_open(int(pid_file.read_text()))
    try:
        wait_until(lambda: target.run("EXISTS", "first"), "the source is copied")
        os.write(keyboard, b"uptime\n")
        arrives(source, target, "typed")
        arrives(source, target, "typed and noticed")
        os.close(keyboard)
        shell.wait()
        signal.pidfd_send_signal(handle, signal.SIGHUP)
        arrives(source, target, "hung up")
    finally:
        signal.pidfd_send_signal(handle, signal.SIGKILL)
        os.close(handle)
