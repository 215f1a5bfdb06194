"""On a busy machine, a sentinel's first TLS handshakes can outlast down-after-milliseconds. That neither causes nor prevents a failover."""
import pathlib

from lib import Certificates, Deployment, wait_until


def start_and_kill_sentinels(sandbox):
    """Returns the deployment, its primary and its epoch. The primary's handshakes are slow from then on."""
    deployment = Deployment(sandbox, {"mymaster": 2}, tls=Certificates(sandbox.folder / "tls", "ec"), use_ctl=True, tolerant=True)
    flag, primary = sandbox.folder / "slow", deployment.servers[0]
    primary.env.update(LD_PRELOAD=sandbox.preload_library(pathlib.Path(__file__).with_name("slow_handshake.c")), SLOW_HANDSHAKES=str(flag))
    deployment.start().set_down_after(2000)
    deployment.proxy.stop()
    assert deployment.primary() is primary
    epoch = deployment.epoch()
    for sentinel in deployment.sentinels:
        sentinel.kill()
        sentinel.log_path.write_text("")
    flag.touch()
    return deployment, primary, epoch


def test_sentinels_that_start_do_not_replace_a_running_primary(sandbox):
    deployment, primary, epoch = start_and_kill_sentinels(sandbox)
    for sentinel in deployment.sentinels:
        sentinel.start()
    wait_until(lambda: deployment.epoch() != epoch or all("-sdown master" in sentinel.log() for sentinel in deployment.sentinels),
               "all sentinels have missed the primary, and then heard it")
    assert (deployment.primary(), deployment.epoch()) == (primary, epoch)


def test_they_replace_a_primary_that_only_accepts_connections(sandbox):
    deployment, primary, _ = start_and_kill_sentinels(sandbox)
    with primary.paused():
        for sentinel in deployment.sentinels:
            sentinel.start()
        wait_until(lambda: deployment.primary() is not primary, "the replica is promoted")
