"""`make install`, from source without git history."""
import shutil

from lib import ROOT
from lib.debian_tree import output


def test_installed_programs_need_no_source(sandbox):
    """The source is that of HEAD. It is built without optimisation, which is quicker."""
    source, prefix = sandbox.folder / "source", sandbox.folder / "prefix"
    source.mkdir()
    output("sh", "-c", 'git archive HEAD | tar -x -C "$0"', source, cwd=ROOT)
    output("make", "-C", source, "install", "PREFIX=%s" % prefix, "BUILD=debug", "CFLAGS=-O0 -g1")
    shutil.rmtree(source)

    server = sandbox.server(program=prefix / "bin/torc-server")
    assert server.client().eval("return redis.call('INCR', KEYS[1])", 1, "key") == 1
    assert server.client().save()
    output(prefix / "bin/redis-check-rdb", server.folder / "dump.rdb")
    commit = output("git", "rev-parse", "HEAD", cwd=ROOT)[:8]
    assert ("redis_git_sha1:%s\r\nredis_git_dirty:0" % commit).encode() in server.connect().run("INFO", "server")
    assert "ExecStart=%s/bin/torc-server " % prefix in (prefix / "lib/systemd/system/torc-server.service").read_text()
    assert (prefix / "share/man/man1/torc-ctl.1").exists()
