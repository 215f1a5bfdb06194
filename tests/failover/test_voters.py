"""The set of voters follows the sentinels that are running."""
import pytest

from lib import GROUP, Deployment, wait_until
from lib.record import Record


@pytest.fixture
def deployment(sandbox):
    return Deployment(sandbox, {GROUP: 2}, tolerant=True).start()


def start_another(deployment):
    primary = deployment.primary()
    deployment.sentinels.append(deployment.sandbox.sentinel("--sentinel", "monitor", GROUP, primary.host, primary.port, 2))
    return deployment.sentinels[-1]


def wait_for_voters(sentinels):
    """Waits until these sentinels, and no others, are the voters in the record of each."""
    expected = {sentinel.address for sentinel in sentinels}
    wait_until(lambda: all(set(Record(s.run("SENTINEL", "RECORD")).sentinels.values()) == expected for s in sentinels),
               "the voters are " + ", ".join(sorted(expected)), pause_s=0.05)


@pytest.mark.parametrize("surge", [0, 1, 2])
def test_rollout_at_new_addresses_leaves_three_voters(deployment, surge):
    """`surge` new sentinels run before the first old one stops. Afterwards one sentinel and the primary may fail."""
    for _ in range(surge):
        start_another(deployment)
    wait_for_voters(deployment.sentinels)
    for replaced in range(3):
        deployment.sentinels.pop(0).stop()
        if replaced + surge < 3:
            start_another(deployment)
            wait_for_voters(deployment.sentinels)
    wait_for_voters(deployment.sentinels)
    assert deployment.record().settings[GROUP]["down-after-milliseconds"] == "10000", "a newcomer has reset a setting"
    old = deployment.primary()
    deployment.sentinels.pop().kill()
    old.kill()
    deployment.wait_for_failover(old)


def test_replaced_sentinel_joins_again_but_a_forgotten_one_does_not(deployment):
    replaced = deployment.sentinels.pop()
    own_id = replaced.run("SENTINEL", "MYID")
    replaced.stop()
    start_another(deployment)
    wait_for_voters(deployment.sentinels)
    replaced.start()
    wait_for_voters(deployment.sentinels + [replaced])
    assert replaced.run("SENTINEL", "MYID") == own_id

    deployment.sentinel().execute_command("SENTINEL", "FORGET", own_id)
    wait_until(lambda: "forgotten " + own_id in replaced.run("SENTINEL", "RECORD"), "it knows that it is forgotten")
    replaced.restart()
    deployment.sentinels.pop().stop()
    start_another(deployment)  # this takes longer than a sentinel waits before it asks to join again
    wait_for_voters(deployment.sentinels)


def test_reset_drops_silent_sentinels_down_to_three(sandbox):
    deployment = Deployment(sandbox, {GROUP: 2}, sentinels=5, tolerant=True).start()
    for _ in range(2):
        deployment.sentinels.pop().kill()

    def reset():
        deployment.sentinel().execute_command("SENTINEL", "RESET", "*")
        return len(deployment.record().sentinels) == 3

    wait_until(reset, "RESET drops both", pause_s=0.3)
    wait_for_voters(deployment.sentinels)
