"""A cluster client without the proxy, while a primary crashes."""
import pathlib
import subprocess

import pytest

from known.setups import TWO, start
from lib import javascript
from lib.datasets import wait_for_output
from lib.imports import type_line

pytestmark = pytest.mark.fixed_slots


@pytest.mark.usefixtures("npm_packages")
def test_node_redis_finds_the_new_primary_after_a_crash(sandbox):
    """It reloads the slot map once it has tried to reconnect for five seconds."""
    deployment = start(sandbox, members=2)
    old = deployment.primary("two")
    script = javascript.start_script(sandbox, pathlib.Path(__file__).with_name("node_redis_crash.cjs"),
                                     {"SERVER": deployment.primary("one").address, "KEY": TWO}, stdin=subprocess.PIPE)
    sandbox.on_close(script.popen.stdin.close)
    wait_for_output(script, "connected")
    deployment.set_down_after(1000, "two")
    old.kill()
    deployment.wait_for_failover(old)
    type_line(script, "write")
    assert script.wait() == 0 and script.log().splitlines()[-1] == "written", script.log()
