"""The checks that keep `make test` green on a machine other than the developer's."""
import os
import platform
import shutil
import subprocess

import pytest

from lib import ROOT, TIMEOUT_S

# path -> (its text, what must be reported)
PLANTED = {
    "common/a.c": ("#include <stdio.h>\n#  include <zlib.h>\n", "<zlib.h>"),
    "common/b.c": ("#include <cmocka.h>\n", "<cmocka.h> only in tests/"),
    "tests/a.py": ("import os\ndef f():\n    from requests.auth import x\n", "python:requests"),
    "tests/b.py": ("import telnetlib\n", "python:telnetlib"),
    "tests/c.py": ("subprocess.run(['env', 'A=1', '/usr/bin/strace', x])\n", "strace"),
    "tests/d.py": ("self.sandbox.spawn('relay', 'socat', port)\n", "socat"),
    "tests/e.py": ("output('sh', '-c', 'cat file | xxd')\n", "xxd"),
    "tests/f.py": ("subprocess.run(['curl', address])\n", "curl only in"),
    "tests/g.py": ("subprocess.run([*machine.prefix(), 'iptables', '-F'])\n", "iptables"),
    "tests/applications/test_a.py": ("import celery\n", "importorskip"),
    "tests/a.tcl": ("package require json\n", "tcl:json"),
    "tests/b.tcl": ("set out [exec -ignorestderr lsof -p $pid]\n", "lsof"),
    "utils/a": ('#!/bin/sh\n# it\'s no command\ncase $1 in\none | two) x="a; b $(echo 1 | bc)" ;;\nesac\n', "bc"),
    "utils/b": ("#!/usr/bin/env ruby\n", "ruby"),
    "Makefile": ("all: other\n\t@cat $(filter a,$(B)) && rsync a b\n", "rsync"),
}


def attempt(*words, **options):
    return subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=TIMEOUT_S, check=False, **options)


@pytest.fixture(name="tree")
def tree_fixture(tmp_path):
    """A repository with only the checks."""
    shutil.copytree(ROOT / "deps", tmp_path / "deps")
    (tmp_path / "utils").mkdir()
    for name in ("dependencies", "lint", "repo.py", "uses.py"):
        shutil.copy(ROOT / "utils" / name, tmp_path / "utils")
    assert attempt("git", "init", tmp_path).returncode == 0
    return tmp_path


def test_each_undeclared_use_is_named(tree):
    for path, (text, _) in PLANTED.items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        (tree / path).write_text(text)
    done = attempt(tree / "utils/dependencies")
    reports = [line.split(": ", 1) for line in done.stdout.splitlines()]
    assert done.returncode == 1 and [path for path, _ in reports] == sorted(PLANTED), done.stdout
    assert [path for path, report in reports if PLANTED[path][1] not in report] == []


@pytest.mark.parametrize("path, old, new, report", [
    ("pinned", " python3-redis", "", "needs python3-redis; add it to deps/pinned"),
    ("packages", "libllhttp-dev|", "", "on Debian 13, <llhttp.h> needs libllhttp-dev"),
    ("packages", "test          procps", "browser procps", "`make test` does not install kill"),
    ("provides", "<yaml.h>", "<yaml.h> <zlib.h>", "libyaml-dev does not bring <zlib.h>")])
def test_a_wrong_declaration_is_named(tree, path, old, new, report):
    if path == "provides" and platform.freedesktop_os_release().get("VERSION_CODENAME") not in ("bookworm", "trixie"):
        pytest.skip("it needs the packages of Debian 12 or 13")
    (tree / "deps" / path).write_text((ROOT / "deps" / path).read_text().replace(old, new))
    done = attempt(tree / "utils/dependencies")
    assert done.returncode == 1 and report in done.stdout, done.stdout


def test_each_decision_outside_the_budget_is_named(tree):
    decides = "if (used > ks->conf.maxmemory / 2) return;"
    refused = {"server/a.c": decides, "server/b.c": "n = budget_used(b);", "ctl/a.c": 'n = info_text_int(info, "maxdisk");',
               "ctl/b.c": "struct memory_facts f; return n < f.limit;", "server/outdated.c": "", "server/no_reason.c": decides}
    allowed = {"server/memory/budget/a.c": decides, "server/listed.c": decides, "server/c.c": "if (ks->conf.maxmemory == 0) return;",
               "ctl/c.c": "struct memory_facts f; return n < fits_limit(f.limit, FITS_COPY);",
               "utils/limit-readers": "server/listed.c reports it\nserver/outdated.c sets it\nserver/no_reason.c\n"}
    for path, text in (refused | allowed).items():
        (tree / path).parent.mkdir(parents=True, exist_ok=True)
        (tree / path).write_text(text)
    done = attempt(shutil.copy(ROOT / "utils/memory-limits", tree / "utils"))
    assert done.returncode == 1 and {line.split(":")[0] for line in done.stdout.splitlines()} == set(refused), done.stdout


def imitate(folder, name, script):
    """Returns an environment that has this program."""
    (folder / name).write_text("#!/bin/sh\n" + script)
    (folder / name).chmod(0o755)
    return {"PATH": "%s:%s" % (folder, os.environ["PATH"]), "XDG_CACHE_HOME": str(folder)}


@pytest.mark.parametrize("compiler, version, more, stops", [
    ("gcc", "16", [], True), ("gcc", "17", [], False), ("gcc", "17", ["WERROR=yes"], True), ("gcc", "16", ["BUILD=release"], False),
    ("clang", "22.1.8", [], True), ("clang", "23.1.0", [], False)])
def test_only_warnings_of_the_reference_compilers_stop_a_build(tmp_path, compiler, version, more, stops):
    done = attempt("make", "-f", ROOT / "Makefile", "BUILD=debug", "CC=" + compiler, "TORC_COMMIT=0", *more,
                   "--eval=show: ; @echo $(COMPILE)", "show", cwd=tmp_path, env=imitate(tmp_path, compiler, "echo " + version))
    assert "-Wall" in done.stdout and ("-Werror" in done.stdout) == stops, done.stdout


@pytest.mark.parametrize("pylint, mypy, status", [("2.16.2", "1.15.0", 1), ("3.3.4", "1.0.1", 1), ("3.3.4", "1.15.0", 0)])
def test_findings_of_newer_linters_are_only_shown(tree, pylint, mypy, status):
    for name, version in (("pylint", pylint), ("mypy", mypy)):
        environment = imitate(tree, name, f'[ "$1" != --version ] || exec echo {name} {version}\necho utils/repo.py:1: by {name}; exit 1')
    done = attempt(tree / "utils/lint", "utils/repo.py", cwd=tree, env=environment)
    assert done.returncode == status and "by pylint" in done.stdout and "by mypy" in done.stdout, done.stdout


@pytest.mark.parametrize("target", ["help", "help-bench"])
def test_the_help_fits_on_one_screen(target):
    done = attempt("make", "-s", target, cwd=ROOT)
    lines = done.stdout.splitlines()
    assert done.returncode == 0 and 10 < len(lines) <= 24 and max(map(len, lines)) <= 100, done.stdout


def test_a_file_is_linted_again_only_if_its_inputs_change(tree):
    for name in ("pylint", "mypy"):
        environment = imitate(tree, name, f'[ "$1" != --version ] || exec echo {name} $(cat version)\necho >> runs')
    for path, text, runs in [("a.py", "import b", 2), ("c.py", "", 0), ("b.py", "from c import (\n  d)", 2), ("c.py", "d = 1", 2),
                             ("e.py", "", 0), (".pylintrc", "[MAIN]", 2), ("version", "9", 2), ("a.py", "import b", 0)]:
        (tree / path).write_text(text)
        (tree / "runs").write_text("")
        assert attempt(tree / "utils/lint", "a.py", cwd=tree, env=environment).returncode == 0
        assert len((tree / "runs").read_text()) == runs, path
