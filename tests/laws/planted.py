"""Plants a fault between a law and its servers, so that the product needs no switch for it."""
from collections.abc import Sequence

import pytest

from lib.resp import encode

from .subjects import Subject, name_of, subjects


def only(subject: str, *commands: str) -> Subject:
    whole = subjects()[subject]
    return whole._replace(rows=[row for row in whole.rows if name_of(row) in commands])


def implement(monkeypatch: pytest.MonkeyPatch, sender: str, command: bytes, script: str) -> None:
    """Where the module `sender` sends this command for one key, the server runs the script."""
    def replaced(words: Sequence[object]) -> bytes:
        return encode(("EVAL", script, 1, words[1]) if words[0] == command else words)

    monkeypatch.setattr(sender + ".encode", replaced)
