"""The columns of the matrix. A path is a function that fills a source, takes the data to a primary and its replica, and
returns these."""
import contextlib
from collections.abc import Iterator

from lib.nodes import Server

from ..case import Case
from ..dataset import Dataset

FOREVER_US = 600_000_000


@contextlib.contextmanager
def walks_held(server: Server) -> Iterator[None]:
    """A snapshot that begins in the block stops after its first key, until the block ends."""
    server.run("CONFIG", "SET", "rdb-key-save-delay", FOREVER_US)
    try:
        yield
    finally:  # or the server could not stop
        if server.is_running():
            server.run("CONFIG", "SET", "rdb-key-save-delay", 0)


def freeze(case: Case) -> Dataset:
    """The destination gets the data as it is now. Returns the source's model, which takes the further writes."""
    source, case.data = case.data, case.data.frozen()
    return source
