"""The files of known violations can only shrink."""
import pytest

from laws import delays
from laws.ledger import Case, Ledger
from laws.subjects import subjects

TEXT = "A reason.\n  hash / plain: HGET\n  list / multi: @write\n"
HGET, LPUSH, LLEN = Case("hash", "plain", "HGET"), Case("list", "multi", "LPUSH"), Case("list", "multi", "LLEN")


@pytest.mark.parametrize("found, message", [
    ([HGET, LPUSH, LLEN], "new violation: list / multi: LLEN"),
    ([LPUSH], "no longer occurs.*hash / plain: HGET"),
    ([HGET], "no longer occurs.*list / multi: @write"),
])
def test_a_difference_from_the_file_fails(found, message):
    ledger = Ledger(TEXT)
    for case in found:
        ledger.add(case, "evidence")
    with pytest.raises(AssertionError, match=f"^\n{message}.*$"):
        ledger.check(["hash", "list"])


@pytest.mark.parametrize("law", ["cost", "proxy", "reads"])
def test_each_listed_subject_is_examined(law):
    examined = {name for name, subject in subjects().items() if subject.variables.get("only", law) == law}
    assert {case.subject for case in Ledger.of(law).known} <= examined | ({delays.SUBJECT} if law == "proxy" else set())
