"""`check` notices primaries that have gathered on a machine exactly while `torc-ctl spread` can even them out."""
from lib import wait_until
from lib.file_deployment import FileDeployment


def test_spread_follows_the_notice_and_the_priorities(sandbox):
    deployment = FileDeployment(sandbox, shards=3, replicas=2)
    deployment.up()
    first = deployment[0]
    servers = [[machine.client(deployment.settings["ports"]["server"] + i) for i in range(3)] for machine in deployment.machines]

    def primaries():
        return [sum(server.info("replication")["role"] == "master" for server in own) for own in servers]

    def set_priorities(priorities):
        for own, priority in zip(servers, priorities):
            for server in own:
                server.config_set("replica-priority", priority)

    def is_healthy(has_notice):
        done = first.ctl("check", check=False)
        return done.returncode == 0 and ("torc-ctl spread" in done.stdout) == has_notice

    set_priorities([1, 100, 100])
    wait_until(lambda: is_healthy(False), "the new deployment is even")
    for info in [server.info("replication") for server in servers[0]]:
        if info["role"] != "master":
            first.ctl("failover", info["guard_group"])
    for priorities, handovers, expected in [([1, 100, 100], 0, [3, 0, 0]), ([100, 100, 0], 1, [2, 1, 0]), ([100, 100, 100], 1, [1, 1, 1])]:
        set_priorities(priorities)
        wait_until(lambda handovers=handovers: is_healthy(handovers > 0), "the notice says whether spread can help")
        for flag in "--dry-run", "--yes":
            assert first.ctl(flag, "spread").stdout.count("will replace") == handovers
        assert primaries() == expected
        wait_until(lambda: is_healthy(False), "the notice is gone")
