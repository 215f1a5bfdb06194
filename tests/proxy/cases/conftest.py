"""The tests of one file share three servers and a proxy."""
import pytest

from proxy.checks import shared_world
from proxy.world import World


@pytest.fixture(scope="module")
def world(request):
    yield from shared_world(request, World)
