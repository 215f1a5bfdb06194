"""The servers with which Torc exchanges data."""
import pytest


@pytest.fixture(params=["redis_server", "redis8", "valkey"])
def reference(request):
    """The path of Debian's Redis, of Redis 8.8 or of Valkey 9.1, and whether its digests need scores with few digits."""
    found = request.getfixturevalue(request.param)
    return (found, False) if isinstance(found, str) else (found.server, True)
