"""The deployment of these tests: the group "one" owns the slots below 8192, and "two" the others."""
import pytest

from lib import Deployment


@pytest.fixture
def shards(sandbox):
    """Returns a function that starts the deployment, with `members` servers in each group."""
    def start(members=1, options=(), **settings):
        return Deployment(sandbox, {"one": members, "two": members}, use_ctl=True, tolerant=True,
                          server_options=("--cluster-enabled", "yes", *options), **settings).start(replicate=False)

    return start
