"""Messages and client-side caching."""
import re

import pytest
from known.problem import expect, expect_at_most, problem
from known.setups import ONE, TWO, has_input, refuse_new_connections, second_proxy, send, start
from lib import wait_until
from lib.moves import slot_of, start_move, wait_for_plan
from lib.transactions import count, send_multi
from proxy.test_signals import stalled
from transactions import test_message_order as message_order

pytestmark = pytest.mark.fixed_slots


def listen(proxy, *words):
    listener = proxy.connect()
    listener.run(*words)
    return listener


@problem("With client-side caching through the proxy")
def test_the_undeclared_keys_of_a_script_are_tracked(sandbox):
    proxy = start(sandbox, shards=1).proxy
    reader = listen(proxy, "HELLO", 3)
    reader.run("CLIENT", "TRACKING", "ON")
    reader.run("EVAL_RO", "return redis.call('GET', ARGV[1])", 0, "price")
    proxy.run("SET", "price", 19)
    expect(reader.take_pushes(), right=[[b"invalidate", [b"price"]]], known=[])


@problem("If a proxy cannot reach a running shard")
def test_a_subscriber_that_misses_an_event_is_disconnected(sandbox):
    deployment = start(sandbox, server_options=("--notify-keyspace-events", "E$"))
    writer = refuse_new_connections(deployment.primary("two"))
    listener = listen(second_proxy(deployment, "--request-timeout", 1000), "SUBSCRIBE", "__keyevent@0__:set")
    writer.run("SET", TWO, 1)
    expect(has_input(listener, 3), right=True, known=False)  # the event, or the end of the connection


@problem("A connected subscriber can miss messages while a channel changes")
def test_a_spread_channel_loses_no_message_when_its_slot_moves(sandbox):
    """The subscriber's proxy learns of the move last, while the new owner cannot reach the former one."""
    deployment = start(sandbox, proxy_options=("--spread-publish", "yes"))
    far = second_proxy(deployment, "--spread-publish", "yes")
    listener = listen(far, "SUBSCRIBE", TWO)
    far.pause()
    start_move(deployment, "one", str(slot_of(TWO)))
    wait_for_plan(deployment)
    source, target = deployment.primary("two"), deployment.primary("one")
    operator = refuse_new_connections(source)
    for link in re.findall(rb"^id=(\d+) .* cmd=cluster\|deliver ", operator.run("CLIENT", "LIST"), re.M):
        operator.run("CLIENT", "KILL", "ID", link)
    target.run("PUBLISH", TWO, "first")
    far.resume()
    wait_until(lambda: TWO in target.run("PUBSUB", "CHANNELS"), "the proxy has subscribed at the new owner")
    has_input(listener, 2)  # longer than the proxy listens to both owners
    target.run("PUBLISH", TWO, "later")
    expect(listener.read()[2], right=b"first", known=b"later")


@problem("The messages of pipelined scripts can be reordered")
def test_a_script_that_builds_the_name_of_publish_waits_for_earlier_messages(sandbox):
    deployment = start(sandbox)
    listener = listen(deployment.proxy, "SUBSCRIBE", "news")
    script = "return redis.call('PUB' .. 'LISH', 'news', ARGV[1])"
    deployment.proxy.run("EVAL", script, 1, TWO, "warm")
    listener.read()
    with stalled(deployment.primary("two")):
        send(deployment.proxy, ("GET", ONE), ("EVAL", "return redis.call('PUBLISH', 'news', 'first')", 1, TWO),
             ("EVAL", script, 1, ONE, "second")).read()
        deployment.proxy.run("GET", ONE)  # follows the second script, if that was sent
    expect([listener.read()[2] for _ in range(2)], right=[b"first", b"second"], known=[b"second", b"first"])


@problem("After an upgrade from 0.4.0")
def test_the_subscribers_of_the_old_proxy_process_are_counted(sandbox, fourth_release):
    deployment = start(sandbox)
    old = sandbox.proxy("--threads", 1, start=False)
    old.program = str(fourth_release / "torc-proxy")
    deployment.start_proxy(old)
    listeners = [listen(old, "SUBSCRIBE", "news") for _ in range(3)]
    expect_at_most(len(listeners) - deployment.proxy.run("PUBLISH", "news", "text"), 0, "omitted subscribers", ceiling=2)


@problem("Messages can be reordered if the owner of slot 0")
def test_a_later_event_does_not_overtake_the_late_part_of_a_transaction(sandbox):
    deployment, keys = message_order.start(sandbox)
    a, b = deployment.primary("a"), deployment.primary("b")
    listener = message_order.listen(deployment.proxy, ["PSUBSCRIBE", "__keyspace@*"])
    b.run("CLIENT", "PAUSE", 60000, "WRITE")
    send_multi(deployment.proxy.connect(), [["INCR", key] for key in keys])
    wait_until(lambda: count(a, "transaction_locks"), "a has locked its key")
    a.run("CLIENT", "PAUSE", 60000, "WRITE")
    b.run("CLIENT", "UNPAUSE")
    wait_until(lambda: b.run("GET", keys[1]), "b has applied its part")
    b.run("DEL", keys[1])
    has_input(listener, 3)  # longer than the proxy waits for a part
    a.run("CLIENT", "UNPAUSE")
    names = [name for _, name in message_order.heard(listener, 4)]
    expect(names, right=["incrby", "incrby", "incrby", "del"], known=["incrby", "incrby", "del", "incrby"])
