"""The deployments and clients that the tests of several sections share."""
import select

from lib import Deployment, wait_until
from lib.resp import encode, read_or_error
from lib.scaling import CLUSTER_MODE

ONE, TWO = "{b}", "{a}"  # hash tags of the two shards. "one" orders the messages, and "two" coordinates
MB = 1 << 20


def start(sandbox, shards=2, members=1, server_options=(), proxy_options=(), **settings):
    """The proxy has one thread and its default timeouts."""
    deployment = Deployment(sandbox, dict.fromkeys(("one", "two")[:shards], members), sentinels=1, use_ctl=True, tolerant=True,
                            server_options=[*CLUSTER_MODE, *server_options], **settings)
    deployment.proxy.options = ["--threads", 1, *proxy_options]
    deployment.start(replicate=False).proxy.run("DEL", "probe")
    return deployment


def second_proxy(deployment, *options):
    return deployment.start_proxy(deployment.sandbox.proxy("--threads", 1, *options, start=False))


def send(node, *commands):
    """Returns a new connection that has sent them in one piece."""
    connection = node.connect()
    connection.socket.sendall(b"".join(map(encode, commands)))
    return connection


def reply(node, *words):
    """An error is returned."""
    return read_or_error(send(node, words))


def has_input(connection, timeout_s=0):
    """For a connection that has read all earlier replies."""
    return bool(select.select([connection.socket], [], [], timeout_s)[0])


def send_until_answered_or_held(proxy, *words):
    """Returns the connection, whose reply is still to be read."""
    connection, observer = proxy.connect(), proxy.connect()
    client_id = connection.run("CLIENT", "ID")
    connection.send(*words)
    wait_until(lambda: has_input(connection) or b"flags=b" in observer.run("CLIENT", "LIST", "ID", client_id), "the proxy answers or holds it")
    return connection


def refuse_new_connections(server):
    """It keeps running, and serves the connection that is returned."""
    connection = server.connect()
    connection.run("CONFIG", "SET", "maxclients", 1)
    return connection
