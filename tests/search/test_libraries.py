"""Libraries that need JSON, search or the other types of Redis 8 work with nothing but an address. Each program in libraries/ uses one."""
import pathlib

import pytest

from lib import javascript
from lib.shards import start_shards

PROGRAMS = pathlib.Path(__file__).parent / "libraries"


@pytest.fixture(name="url", params=["server", "shards"])
def url_fixture(sandbox, shards, request):
    return "redis://" + (sandbox.server() if request.param == "server" else start_shards(sandbox, shards).proxy).address


@pytest.mark.usefixtures("npm_packages")
@pytest.mark.parametrize("program", sorted(PROGRAMS.glob("*.js")), ids=lambda path: path.stem)
def test_javascript(sandbox, url, program):
    process = javascript.start_script(sandbox, program, {"REDIS_URL": url})
    assert process.wait() == 0 and process.log().endswith("passed\n"), process.log()


def test_redisvl(sandbox, url, redisvl_python):
    process = sandbox.spawn("redisvl", redisvl_python, "-I", PROGRAMS / "redisvl_app.py", url)
    assert process.wait() == 0, process.log()
