"""Users and options that are set once, through the proxy or torc-ctl, for every member of a deployment."""
import hashlib
import shutil

import pytest
import redis

from lib import Deployment, wait_until
from lib.deployment import GROUP
from lib.resp import ReplyError

PASSWORD = "of-the-servers"
SHOP = ("ACL", "SETUSER", "shop", "on", ">shop-secret", "~cart:*", "+@read", "(+set ~log:*)")
SHOP_HASH = hashlib.sha256(b"shop-secret").hexdigest()


def start(sandbox, groups=None, **settings):
    options = ["--user", "former", "on", ">old", "~*", "+@all", *settings.pop("server_options", ())]
    return Deployment(sandbox, groups or {GROUP: 2}, use_ctl=True, tolerant=True, server_password=PASSWORD, server_options=options,
                      **settings).start(replicate=False)


@pytest.fixture
def deployment(sandbox):
    return start(sandbox)


def run(node, *words):
    """Returns the reply, or the text of the error."""
    connection = node.connect()
    try:
        return connection.run(*words)
    except ReplyError as error:
        return str(error)
    finally:
        connection.close()


def change(deployment, *words):
    """Sends a change through the proxy. A member that has just started takes none until a sentinel has compared its copy."""
    replies = []
    wait_until(lambda: replies.append(run(deployment.proxy, *words)) or "TRYAGAIN" not in str(replies[-1]), "changes are taken")
    return replies[-1]


def order(deployment, *words):
    return deployment.order("--server-password", PASSWORD, *words)


def make_change_without(deployment, absent, *words):
    status, output = deployment.ctl("--server-password", PASSWORD, *words)
    assert status == 1 and absent.address in output and "in force on only 1 of 2 members" in output and "Done" not in output, output


def users(server):
    return set(server.retrying_client().acl_users())


def option(server, name):
    return server.retrying_client(decode_responses=True).config_get(name)[name]


def make_changes(deployment):
    assert change(deployment, "ACL", "DELUSER", "former") == 1
    assert change(deployment, *SHOP) == b"OK"
    assert change(deployment, "CONFIG", "SET", "maxmemory", "100mb", "hash-max-ziplist-entries", 7) == b"OK"


def has_changes(server):
    return (users(server), option(server, "maxmemory"), option(server, "hash-max-listpack-entries")) == (
        {"default", "shop"}, "104857600", "7")


def wait_for_problem(deployment, text):
    wait_until(lambda: text in deployment.ctl("check").output, "check reports: " + text)
    status, output = deployment.ctl("check")
    assert status == 1
    return output


@pytest.mark.quick
def test_changes_reach_all_members_and_only_them(sandbox):
    deployment = start(sandbox, {"one": 2, "two": 2}, server_options=("--cluster-enabled", "yes"))
    make_changes(deployment)
    wait_until(lambda: all(map(has_changes, deployment.servers)), "all members have the changes")
    assert len({tuple(server.run("ACL", "LIST")) for server in deployment.servers}) == 1
    assert deployment.proxy.client(username="shop", password="shop-secret").get("cart:1") is None

    public = deployment.order("export") + deployment.record().text + (deployment.proxy.folder / "map").read_text()
    assert SHOP_HASH not in public and "maxmemory" not in public
    for node in deployment.servers + deployment.sentinels:
        for path in filter(lambda path: path.is_file(), node.folder.iterdir()):
            content = path.read_bytes()
            assert b"shop-secret" not in content
            assert (SHOP_HASH.encode() in content) == (path.suffix == ".shared")
            if path.suffix in (".shared", ".logins"):
                assert path.stat().st_mode & 0o077 == 0


def test_changes_survive_failover_restart_and_reach_a_new_member(deployment, sandbox):
    make_changes(deployment)
    old = deployment.primary()
    old.kill()
    assert has_changes(deployment.wait_for_failover(old))
    assert change(deployment, "ACL", "SETUSER", "shop", "+@write") == b"OK"  # the old primary misses this one
    deployment.recover()
    wait_until(lambda: "+@write" in " ".join(old.run("ACL", "LIST")), "the old primary has caught up")

    for node in deployment.sentinels + deployment.servers:
        node.kill()
    for server in deployment.servers:
        assert has_changes(server.start())  # from its own file
    for sentinel in deployment.sentinels:
        sentinel.start()  # without a configuration file, it still knows the servers' password
    newcomer = sandbox.server("--masterauth", PASSWORD, password=PASSWORD)
    deployment.order("add", GROUP, newcomer.address)
    wait_until(lambda: has_changes(newcomer), "the new member has the changes")


def test_roles_are_shared_and_bind_the_proxy(deployment):
    assert change(deployment, "ACL", "SETROLE", "shop", "~*", "+get") == b"OK"
    order(deployment, "user", "set", "shop", "on", "nopass", "role=shop")
    client, replica = deployment.proxy.connect(), deployment.replicas()[0]
    assert client.run("AUTH", "shop", "any") == b"OK" and client.run("GET", "key") is None
    assert change(deployment, "ACL", "SETROLE", "shop", "resetkeys", "~cart:*") == b"OK"
    with pytest.raises(ReplyError, match="NOPERM"):
        client.run("GET", "key")
    order(deployment, "role", "set", "admin", "+@all")
    order(deployment, "role", "delete", "admin")
    replica.restart()
    assert run(replica, "ACL", "ROLES") == [b"shop"] and run(replica, "ACL", "DRYRUN", "shop", "GET", "cart:1") == b"OK"
    for words in ("SETROLE", "local"), ("SETUSER", "shop", "role=local"), ("DELROLE", "shop"):
        replica.run("ACL", *words)
    order(deployment, "user", "sync", deployment.primary().address)
    assert run(replica, "ACL", "DIGEST") == run(deployment.primary(), "ACL", "DIGEST")


def test_no_role_is_created_beside_a_server_of_the_last_release(deployment, sandbox, released):
    def is_refused():
        return str(change(deployment, "ACL", "SETROLE", "shop", "invalid")).startswith("UPGRADE")

    old = sandbox.server("--masterauth", PASSWORD, program=released / "torc-server", password=PASSWORD)
    deployment.order("add", GROUP, old.address)
    wait_until(is_refused, "the primary knows of it")
    assert change(deployment, *SHOP) == b"OK"
    wait_until(lambda: "shop" in users(old), "users are still shared")
    old.program = deployment.primary().program
    old.restart()
    wait_until(lambda: change(deployment, "ACL", "SETROLE", "shop") == b"OK", "roles are allowed")


def test_changes_survive_the_loss_of_all_sentinels(deployment):
    make_changes(deployment)
    for sentinel in deployment.sentinels:
        sentinel.kill()
        sentinel.wipe()
    for sentinel in deployment.sentinels:
        sentinel.options[:0] = deployment.monitor_options()
        sentinel.start()
    deployment.wait_until_check_passes()
    replica = deployment.replicas()[0]
    replica.kill()
    replica.wipe()
    replica.start()
    wait_until(lambda: has_changes(replica), "an emptied member has the changes again")
    assert change(deployment, "ACL", "DELUSER", "shop") == 1
    wait_until(lambda: all(users(server) == {"default"} for server in deployment.servers), "later changes spread too")


def test_changes_that_crossed_are_merged(deployment):
    """Each member misses a change that the other one has."""
    make_changes(deployment)
    first, second = deployment.primary(), deployment.replicas()[0]
    second.stop()
    make_change_without(deployment, second, "user", "set", "early", "on")
    for node in deployment.sentinels + [first]:
        node.kill()
    for node in deployment.sentinels + [second]:
        node.start()
    make_change_without(deployment, first, "user", "set", "late", "on")
    first.start()
    wait_until(lambda: users(first) == users(second) == {"default", "shop", "early", "late"}, "both have both users")


def test_refused_changes_change_nothing(deployment):
    make_changes(deployment)
    files = [server.folder / "torc.shared" for server in deployment.servers]
    wait_until(lambda: all(path.exists() for path in files) and len({path.read_text() for path in files}) == 1, "both have stored it")
    before = files[0].read_text()
    for words in [("ACL", "SETUSER", "shop", "off", "+nonsense"), ("ACL", "DELUSER", "shop", "default"),
                  ("CONFIG", "SET", "maxmemory", "1gb", "appendfsync", "sometimes"), ("CONFIG", "SET", "no-such-option", 1)]:
        error = run(deployment.primary(), *words)
        assert error.startswith("ERR") and change(deployment, *words) == error
    assert "one process" in change(deployment, "CONFIG", "SET", "maxmemory", "1gb", "replica-priority", 5)
    assert "torc-ctl config set" in change(deployment, "CONFIG", "SET", "masterauth", "other")
    with pytest.raises(redis.exceptions.NoPermissionError):
        deployment.proxy.client(username="shop", password="shop-secret").execute_command("ACL", "SETUSER", "shop", "+@all")
    assert change(deployment, "CONFIG", "SET", "replica-priority", 5) == b"OK"
    assert [option(server, "replica-priority") for server in (deployment.primary(), *deployment.replicas())] == ["5", "100"]
    assert all(map(has_changes, deployment.servers)) and all(path.read_text() == before for path in files)

    run(deployment.primary(), "ACL", "SETUSER", "limited", "on", ">secret", "+guard")
    limited = deployment.primary().client(username="limited", password="secret")
    for words in [("SHARE", "ACL", "SETUSER", "limited", "+@all"), ("SYNC", "0123456789abcdef", 0, 0, "spreading", "")]:
        with pytest.raises(redis.exceptions.NoPermissionError):
            limited.execute_command("GUARD", *words)

    for sentinel in deployment.sentinels:
        sentinel.stop()
    assert run(deployment.proxy, "ACL", "SETUSER", "unconfirmed").startswith(("UNCONFIRMED", "TRYAGAIN"))
    assert run(deployment.proxy, "ACL", "DELUSER", "shop").startswith("TRYAGAIN")
    assert "shop" in users(deployment.servers[0])


def test_check_reports_differences_and_its_advice_fixes_them(deployment):
    order(deployment, "config", "set", "maxmemory-policy", "allkeys-lru")
    primary, replica = deployment.primary(), deployment.replicas()[0]
    run(replica, "CONFIG", "SET", "maxmemory-policy", "noeviction")
    assert "torc-ctl config set maxmemory-policy" in wait_for_problem(deployment, "different value on " + replica.address)
    assert replica.address + " maxmemory-policy noeviction" in order(deployment, "config", "get", "maxmemory-policy")
    order(deployment, "config", "set", "maxmemory-policy", "allkeys-lru")

    run(primary, *SHOP)
    run(replica, "ACL", "SETUSER", "stray", "on")
    assert "torc-ctl user sync " + primary.address in wait_for_problem(deployment, "The users of " + replica.address)
    order(deployment, "user", "sync", primary.address)
    deployment.wait_until_check_passes()
    assert users(replica) == {"default", "former", "shop"} and option(replica, "maxmemory-policy") == "allkeys-lru"
    assert SHOP_HASH in order(deployment, "user", "list")
    assert "--server-password" in deployment.ctl("user", "delete", "shop").output


def test_a_damaged_file_stops_the_start_and_a_foreign_one_does_not_spread(deployment, sandbox):
    make_changes(deployment)
    replica = deployment.replicas()[0]
    replica.stop()
    path = replica.folder / "torc.shared"

    other = start(sandbox, sentinels=1)
    stranger = other.replicas()[0]
    stranger.stop()
    shutil.copy(path, stranger.folder / "torc.shared")
    stranger.start()
    wait_until(lambda: "former deployment are dropped" in stranger.log(), "the foreign value is dropped")
    assert users(other.primary()) == {"default", "former"}

    path.write_text(path.read_text().replace("cart:", "carp:"))
    with pytest.raises(AssertionError, match="it is damaged"):
        replica.start()
    path.unlink()
    replica.start()
    wait_until(lambda: has_changes(replica), "it has the changes again")


def test_a_group_with_a_redis_member_shares_nothing(sandbox):
    deployment = start(sandbox)
    newcomer = sandbox.server("--masterauth", PASSWORD, program="redis-server", password=PASSWORD)
    deployment.order("add", GROUP, newcomer.address)
    wait_until(lambda: "NOTSHARED" in run(deployment.primary(), "GUARD", "SHARE", "CONFIG", "SET", "maxmemory", "invalid"),
               "the primary knows of it")
    assert change(deployment, *SHOP) == b"OK"
    assert ["shop" in users(server) for server in (deployment.primary(), *deployment.replicas())] == [True, False]
    assert not list(deployment.primary().folder.glob("*.shared"))


def test_an_idle_proxy_does_not_ask_for_the_list_of_users(deployment):
    primary = deployment.primary()

    def calls(command):
        return primary.info("commandstats").get("cmdstat_" + command, {}).get("calls", 0)

    assert deployment.proxy.client(username="former", password="old").ping()
    lists, syncs = calls("acl|list"), calls("guard|sync")
    wait_until(lambda: calls("guard|sync") >= syncs + 9, "the three sentinels have polled three times", pause_s=0.1)
    assert calls("acl|list") == lists
    run(primary, "ACL", "SETUSER", "former", "-ping")
    wait_until(lambda: calls("acl|list") == lists + 1, "the proxy has noticed the change", pause_s=0.1)


def test_shared_users_and_options_override_the_servers_files(sandbox):
    acl_file = sandbox.folder / "users.acl"
    acl_file.write_text("user former on >old ~* +@all\n")
    deployment = Deployment(sandbox, {GROUP: 2}, use_ctl=True, tolerant=True,
                            server_options=("--aclfile", acl_file, "--appendonly", "no")).start(replicate=False)
    make_changes(deployment)
    assert change(deployment, "CONFIG", "SET", "timeout", 700, "appendonly", "yes", "SHARD") == b"OK"
    replica = deployment.replicas()[0]
    wait_until(lambda: option(replica, "timeout") == "700", "the replica has the options")
    assert run(replica, "ACL", "LOAD") == b"OK" and has_changes(replica)
    replica.restart()
    assert has_changes(replica) and replica.info("persistence")["aof_enabled"] == 1
