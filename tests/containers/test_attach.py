"""`torc-ctl attach` in the image."""
import pytest

from lib import wait_until
from lib.containers import Service, built_image


@pytest.mark.parametrize("target, user", [(None, None), (None, "1234:1234"), ("redis", None)])
def test_local_proxy_with_a_read_only_root(sandbox, network, target, user):
    """The user 1234 cannot write the volume. The test is the application, in another container."""
    etc = sandbox.folder / "etc"
    etc.mkdir(0o755)
    first, second = network.add_machines(2)
    for name, text in ("password", "secret\n"), ("deployment.yaml", "machines: [%s]\npassword-file: password\n" % first.address):
        (etc / name).write_text(text)
        (etc / name).chmod(0o644)
    torc = Service(sandbox, first, {"command": "torc-ctl up"}, mounts={"/etc/torc": etc})
    settings = {"command": "torc-ctl attach %s --password-file /run/secrets/password --bind 0.0.0.0 --foreground" % first.address,
                "user": user, "read_only": True, "cap_drop": ["ALL"] if target is None else [],
                "environment": {"REDISCLI_AUTH": "secret"}, "healthcheck": {"test": ["CMD", "redis-cli", "-e", "PING"]}}
    proxy = Service(sandbox, second, settings, image=built_image(sandbox, target), password="secret",
                    mounts={"/run/secrets/password": etc / "password"})
    proxy.start()
    wait_until(lambda: proxy.assert_running() or "is not ready" in proxy.log(), "attach reports the outage")
    torc.start_deployment()
    assert proxy.client().incr("rq:starts") == 1
    wait_until(proxy.is_healthy, "the proxy is healthy")
    for words in ["attach"], ["check", "--ignore-placement"]:
        done = proxy.execute("torc-ctl", *words)
        assert done.returncode == 0, done.stdout
    assert proxy.stop() == 0
    assert proxy.up().client().incr("rq:starts") == 2
    proxy.kill()
    assert proxy.up().client().incr("rq:starts") == 3
    assert proxy.stop() == 0 and torc.stop() == 0
