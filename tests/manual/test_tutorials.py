"""The tutorials show the lines and the output of the programs in examples/."""
import json
import re

import pytest

from lib import ROOT, javascript
from lib.shards import start_shards, transactions_across

PAGES = sorted((ROOT / "docs" / "tutorials").glob("*.md"))


def program_of(page):
    return ROOT / "examples" / (page.stem.replace("-", "_") + ".js")


def blocks(page, language):
    return re.findall(r"^```%s\n(.*?)^```$" % language, page.read_text(), re.M | re.S)


def assert_prints_its_output(sandbox, page, node):
    """Twice, as a reader may run it."""
    for _ in range(2):
        process = javascript.start_script(sandbox, program_of(page), {"REDIS_URL": "redis://" + node.address})
        assert process.wait() == 0, process.log()
        assert [process.log()] == blocks(page, "text"), page.name


@pytest.mark.quick
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_page_shows_the_program(page):
    source, shown = program_of(page).read_text(), blocks(page, "js")
    assert shown and "node %s\n" % program_of(page).name in page.read_text()
    for block in shown:
        assert "\n" + block in source, "%s shows lines that %s does not have" % (page.name, program_of(page).name)
    for function in set(re.findall(r"^async function (\w+)", source, re.M)) - {"main"}:
        assert "async function %s(" % function in "".join(shown), "%s does not show %s" % (page.name, function)


@pytest.mark.quick
def test_examples_name_the_tested_library():
    wanted, tested = (json.loads((ROOT / folder / "package.json").read_text())["dependencies"] for folder in ("examples", "tests/interop"))
    assert wanted.items() <= tested.items()


@pytest.mark.quick
@pytest.mark.usefixtures("npm_packages")
def test_against_one_server(sandbox):
    server = sandbox.server()
    assert len(PAGES) >= 4
    for page in PAGES:
        assert_prints_its_output(sandbox, page, server)


@pytest.mark.usefixtures("npm_packages")
def test_through_the_proxy(sandbox):
    deployment = start_shards(sandbox, 3)
    for page in PAGES:
        before = transactions_across(deployment)
        assert_prints_its_output(sandbox, page, deployment.proxy)
        if page.stem in ("leaderboard", "job-queue"):  # the session ids are random, and the cache uses one key at a time
            assert transactions_across(deployment) > before, page.name + " ran no transaction across shards"
