"""Runs docs/operations/passwords.md and changing-passwords.md as they are printed."""
import contextlib

import pytest
import redis

from lib import Counters, Deployment, Host, Operator, page_blocks


def set_up(sandbox):
    """Returns the deployment that passwords.md sets up, and its operator."""
    deployment = Deployment(sandbox, {"shop": 3}, server_options=["--appendonly", "yes"], tolerant=True)
    operator = Operator(sandbox, [*map(Host, deployment.servers, deployment.sentinels), Host(deployment.proxy)])
    variables, *steps = page_blocks("passwords.md")
    operator.run(variables)
    operator.follow(*steps)
    use_current_passwords(deployment, operator)
    return deployment, operator


def use_current_passwords(deployment, operator):
    """Makes the test's own clients log in with the passwords in the page's variables."""
    deployment.sentinel_password = operator.variables["SENTINEL_PASSWORD"]
    for kind, nodes in (("SERVER", deployment.servers), ("SENTINEL", deployment.sentinels), ("PROXY", [deployment.proxy])):
        for node in nodes:
            node.password = operator.variables[kind + "_PASSWORD"]


def assert_rejects(nodes, **login):
    for node in nodes:
        with pytest.raises(redis.RedisError, match="(?i)authentication required|invalid username-password"):
            node.client(**login).ping()


def assert_survives_restart_and_failover(deployment, shop_password):
    """Every connection is made anew, with the passwords that the processes have stored."""
    nodes = [*deployment.servers, *deployment.sentinels, deployment.proxy]
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
    deployment.wait_until_check_passes()
    old = deployment.primary("shop")
    old.kill()
    deployment.wait_for_failover(old)
    assert deployment.proxy.client(username="shop", password=shop_password).get("cart:1") == b"book"
    deployment.recover()


def test_set_up_with_passwords(sandbox):
    """No process serves a client without a password, and the application's user has only its own keys."""
    deployment, operator = set_up(sandbox)
    password = operator.variables["SHOP_PASSWORD"]
    assert_survives_restart_and_failover(deployment, password)
    assert_rejects([*deployment.servers, *deployment.sentinels, deployment.proxy], password=None)
    with pytest.raises(redis.exceptions.NoPermissionError):
        deployment.proxy.client(username="shop", password=password).get("other")


def test_change_all_passwords_under_load(sandbox):
    """Clients see no error, no role changes, and the old passwords stay invalid after a restart."""
    deployment, operator = set_up(sandbox)
    deployment.set_down_after(10000, "shop")
    old, epoch = operator.variables, deployment.epoch("shop")

    def load(prefix, password):
        return Counters(deployment, 2, "cart:" + prefix, pause_s=0.002, username="shop", password=password)

    accept_both, remove_old, *others = page_blocks("changing-passwords.md")
    with contextlib.ExitStack() as stack:
        with load("old:", old["SHOP_PASSWORD"]) as old_clients:
            operator.follow(accept_both)
            new_clients = stack.enter_context(load("new:", operator.variables["NEW"]))
            old_clients.wait_for_progress()
        for block in [remove_old, *others]:
            operator.follow(block)
            assert deployment.proxy.client(username="shop", password=operator.variables["SHOP_PASSWORD"]).get("cart:1") == b"book"
        new_clients.wait_for_progress()
    old_clients.assert_undisturbed()
    new_clients.assert_undisturbed()
    use_current_passwords(deployment, operator)
    assert deployment.epoch("shop") == epoch

    assert_survives_restart_and_failover(deployment, operator.variables["SHOP_PASSWORD"])
    assert_rejects(deployment.servers, password=old["SERVER_PASSWORD"])
    assert_rejects(deployment.sentinels, password=old["SENTINEL_PASSWORD"])
    assert_rejects([*deployment.servers, deployment.proxy], username="shop", password=old["SHOP_PASSWORD"])
