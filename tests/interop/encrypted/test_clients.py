"""Client libraries with certificates and an ACL user, directly and through a proxy, and replication with Redis. All ports
speak only TLS."""
import pathlib
import subprocess
import tempfile

import pytest
import redis

from lib import TIMEOUT_S, Certificates, javascript, wait_until

USER, PASSWORD = "shop", "its-password"


@pytest.fixture(scope="module")
def certificates():
    with tempfile.TemporaryDirectory(prefix="torc-test.") as folder:
        yield Certificates(pathlib.Path(folder))


@pytest.fixture(params=["direct", pytest.param("proxy", marks=pytest.mark.quick)])
def endpoint(request, sandbox, certificates):
    """A server whose user may access only shop:*, or a proxy in front of that server."""
    server = sandbox.server(tls=certificates)
    server.run("ACL", "SETUSER", USER, "on", ">" + PASSWORD, "~shop:*", "&shop:*", "+@all", "-@dangerous")
    if request.param == "direct":
        return server
    return sandbox.proxy("--shard", "one", server.address, "0-16383", "--request-timeout", int(1000 * TIMEOUT_S), tls=certificates)


@pytest.mark.usefixtures("npm_packages")
@pytest.mark.parametrize("library", ["ioredis", "node_redis"])
def test_node_library(sandbox, endpoint, library):
    """The library's script in this folder passes all its checks."""
    env = {"TORC_PORT": str(endpoint.port), "TORC_CERTIFICATES": str(endpoint.tls.folder)}
    script = javascript.start_script(sandbox, pathlib.Path(__file__).with_name(library + ".cjs"), env)
    assert script.wait(2 * TIMEOUT_S) == 0


def test_redis_py(endpoint):
    """The user can access its own keys and no others."""
    client = endpoint.client(username=USER, password=PASSWORD)
    assert client.set("shop:py", "1") is True
    assert client.incr("shop:py") == 2
    with pytest.raises(redis.exceptions.NoPermissionError):
        client.get("secret")


def test_redis_cli(endpoint):
    """It reads a key with --tls, --user and --pass."""
    endpoint.client(username=USER, password=PASSWORD).set("shop:cli", "2")
    command = ["redis-cli", "-p", str(endpoint.port), *endpoint.tls.cli_options(), "--user", USER, "--pass", PASSWORD,
               "--no-auth-warning", "GET", "shop:cli"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.stdout == "2\n", done.stderr


@pytest.mark.parametrize("direction", ["torc-to-redis", "redis-to-torc"])
def test_replication_with_redis(sandbox, certificates, redis_server, direction):
    """The full sync and the writes after it arrive over TLS."""
    programs = {"torc": sandbox.program("torc-server"), "redis": redis_server}
    primary, replica = (sandbox.server(program=programs[name], tls=certificates) for name in direction.split("-to-"))
    primary.client().set("before", "x" * 3_000_000)
    replica.follow(primary)
    primary.client().set("after", 1)
    client = replica.client()
    wait_until(lambda: client.get("after") == b"1", "the later write arrives")
    assert client.strlen("before") == 3_000_000
