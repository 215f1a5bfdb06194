"""The tutorials show the lines and the output of the programs in examples/."""
import json
import re
import sys

import pytest

from lib import ROOT, javascript
from lib.shards import start_shards, transactions_across

PAGES = sorted((ROOT / "docs" / "tutorials").glob("*.md"))
# By the name of a code block's language: the command, the programs' suffix, and the definitions that a page must show.
LANGUAGES = {"python": ("python3", ".py", r"^(?:def|class) (?!main)\w+"), "js": ("node", ".js", r"^async function (?!main)\w+")}


def program_of(page, language):
    return ROOT / "examples" / (page.stem.replace("-", "_") + LANGUAGES[language][1])


def blocks(page, language):
    return re.findall(r"^```%s\n(.*?)^```$" % language, page.read_text(), re.M | re.S)


def assert_prints_its_output(sandbox, page, language, node):
    program, env = program_of(page, language), {"REDIS_URL": "redis://" + node.address}
    if language == "js":
        process = javascript.start_script(sandbox, program, env)
    else:
        process = sandbox.spawn(program.stem, sys.executable, "-B", program, env=env)
    assert process.wait() == 0, process.log()
    assert [process.log()] == blocks(page, "text"), program.name


@pytest.mark.quick
@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_page_shows_the_program(page, language):
    command, _, definition = LANGUAGES[language]
    program, shown = program_of(page, language), blocks(page, language)
    assert "    %s examples/%s\n" % (command, program.name) in page.read_text()
    for block in shown:
        assert "\n" + block in program.read_text(), "%s shows lines that %s does not have" % (page.name, program.name)
    assert re.findall(definition, "".join(shown), re.M) == re.findall(definition, program.read_text(), re.M)


@pytest.mark.quick
def test_examples_name_the_tested_library():
    wanted, tested = (json.loads((ROOT / folder / "package.json").read_text())["dependencies"] for folder in ("examples", "tests/interop"))
    assert wanted.items() <= tested.items()


@pytest.mark.quick
def test_the_list_of_programs_has_the_tested_versions():
    page = (ROOT / "tests/applications/README.md").read_text().lower()
    tested = json.loads((ROOT / "tests/interop/package.json").read_text())["dependencies"]
    tested["redisvl"] = re.search(r"=redisvl=([\d.]+)", (ROOT / "deps/peers").read_text())[1]
    for name in tested.keys() - {"@langchain/core", "mqtt", "zod"}:  # these do not connect to Torc
        assert "%s %s" % (name, tested[name]) in page


@pytest.mark.quick
@pytest.mark.usefixtures("npm_packages")
def test_against_one_server(sandbox):
    server = sandbox.server()
    assert len(PAGES) >= 4
    for page in PAGES:
        for language in LANGUAGES:
            assert_prints_its_output(sandbox, page, language, server)


@pytest.mark.usefixtures("npm_packages")
@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.fixed_slots
def test_through_the_proxy(sandbox, language):
    deployment = start_shards(sandbox, 3)
    for page in PAGES:
        before = transactions_across(deployment)
        for _ in range(2):  # a reader may run it again
            assert_prints_its_output(sandbox, page, language, deployment.proxy)
        if page.stem in ("leaderboard", "job-queue"):  # the session ids are random, and the cache uses one key at a time
            assert transactions_across(deployment) > before, page.name + " ran no transaction across shards"
