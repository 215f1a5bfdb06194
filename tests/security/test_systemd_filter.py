"""The programs work under the restrictions of the systemd unit of Debian's Redis, which the test applies with libseccomp."""
import ctypes
import errno
import mmap
import os
import socket
import subprocess

import pytest
import redis

from lib import wait_until
from lib.certificates import Certificates

KILL, ALLOW, FAIL = 0x80000000, 0x7fff0000, 0x50000
EQUAL, MASKED_EQUAL = 4, 7


class Comparison(ctypes.Structure):
    """struct scmp_arg_cmp"""
    _fields_ = [("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("a", ctypes.c_uint64), ("b", ctypes.c_uint64)]


def calls_of(group):
    lines = subprocess.run(["systemd-analyze", "syscall-filter", group], capture_output=True, text=True, check=True).stdout
    names = [line.strip() for line in lines.splitlines()[1:] if line.strip() and "#" not in line]
    return {call for name in names for call in (calls_of(name) if name.startswith("@") else [name])}


@pytest.fixture(name="restrict", scope="module")
def restrict_fixture():
    """A function for preexec_fn: SystemCallFilter, MemoryDenyWriteExecute and RestrictAddressFamilies."""
    try:
        library = ctypes.CDLL("libseccomp.so.2")
        allowed = calls_of("@system-service") - calls_of("@privileged") - calls_of("@resources")
    except OSError as error:
        pytest.skip("it needs systemd-analyze and libseccomp: %s" % error)
    library.seccomp_init.restype = ctypes.c_void_p

    def create(default, rules):
        context = ctypes.c_void_p(library.seccomp_init(ctypes.c_uint(default)))
        for action, name, *checks in rules:
            number = library.seccomp_syscall_resolve_name(name.encode())
            if number >= 0:
                assert library.seccomp_rule_add_array(context, action, number, len(checks), (Comparison * 1)(*checks)) == 0
        return context

    filters = [create(ALLOW, [(FAIL | errno.EPERM, "mprotect", Comparison(2, MASKED_EQUAL, mmap.PROT_EXEC, mmap.PROT_EXEC)),
                              (FAIL | errno.EAFNOSUPPORT, "socket", Comparison(0, EQUAL, socket.AF_NETLINK, 0))]),
               create(KILL, [(ALLOW, name) for name in allowed])]

    def restrict():
        for context in filters:
            assert library.seccomp_load(context) == 0

    return restrict


@pytest.mark.parametrize("engine", ["auto", "epoll"])
def test_programs_survive_the_filter(sandbox, restrict, engine):
    """TLS, replication, persistence, scripts, reports and the rewriting of files all make only permitted calls."""
    sandbox.engine = engine
    certificates = Certificates(sandbox.folder / "certificates", "ec")
    config, users = sandbox.folder / "redis.conf", sandbox.folder / "users.acl"
    config.touch()
    users.touch()
    primary = sandbox.server("--appendonly", "yes", "--aclfile", users, tls=certificates, start=False)
    arguments = primary.leading_arguments()
    primary.leading_arguments = lambda: [config, *arguments]
    replica = sandbox.server("--replicaof", "localhost", primary.port, tls=certificates, start=False)
    sentinel = sandbox.sentinel(config=["sentinel monitor group 127.0.0.1 %d 1" % primary.port], tls=certificates, start=False)
    proxy = sandbox.proxy("--shard", "one", primary.address, "0-16383", tls=certificates, start=False)
    for node in primary, replica, proxy:
        node.start(preexec_fn=restrict)
    assert proxy.client().eval("local n = 0 for i = 1, 1e5 do n = n + i end return redis.call('set', KEYS[1], n)", 1, "key")
    wait_until(lambda: replica.client().get("key"), "the replica has the key")
    for command in ["CONFIG REWRITE", "ACL SAVE", "SAVE", "BGREWRITEAOF", "MEMORY PURGE", "MEMORY DOCTOR", "LATENCY DOCTOR",
                    "INFO everything", "CONFIG SET maxclients 12000", "DEBUG RELOAD", "FLUSHALL ASYNC"]:
        assert primary.client().execute_command(*command.split()), command
    with pytest.raises(redis.ResponseError, match=os.strerror(errno.EPERM)):
        primary.run("DEBUG", "TURN-SAMPLES", 1)
    sentinel.start(preexec_fn=restrict)
    assert sentinel.run("SENTINEL", "FLUSHCONFIG")
    wait_until(lambda: sentinel.client().sentinel_slaves("group"), "the sentinel finds the replica")


def test_shared_memory_works_under_the_filter(sandbox, restrict):
    server = sandbox.server("--maxclients", 100, start=False).start(preexec_fn=restrict)
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383", "--shared-memory", "yes", start=False).start(preexec_fn=restrict)
    wait_until(lambda: proxy.run("INCR", "n") and server.info("clients")["shared_memory_connections"], "they share memory")


@pytest.mark.usefixtures("network")
def test_cluster_member_finds_its_address_without_netlink(sandbox, restrict):
    """The machine has one of the map's two addresses."""
    server = sandbox.server("--cluster-enabled", "yes", start=False).start(preexec_fn=restrict)
    slot_map = "epoch 1\nshard other 10.9.0.1:{0} 0-99\nshard own 10.9.0.254:{0} 100-16383\n".format(server.port)
    connection = server.connect()
    connection.run("CLUSTER", "SETMAP", slot_map)
    assert connection.run("SET", "key", 1) == b"OK"
