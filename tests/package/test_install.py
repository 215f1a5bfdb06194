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

    server = sandbox.server(program=prefix / "bin/valkey-server")
    assert server.client().eval("return redis.call('INCR', KEYS[1])", 1, "key") == 1
    assert server.client().save()
    output(prefix / "bin/redis-check-rdb", server.folder / "dump.rdb")
    commit = output("git", "rev-parse", "HEAD", cwd=ROOT)[:8]
    assert ("redis_git_sha1:%s\r\nredis_git_dirty:0" % commit).encode() in server.connect().run("INFO", "server")
    assert "ExecStart=%s/bin/torc-server " % prefix in (prefix / "lib/systemd/system/torc-server.service").read_text()
    assert (prefix / "share/man/man1/torc-ctl.1").exists()


def test_names_of_redis_and_valkey_replace_no_other_program(sandbox):
    folder = sandbox.folder / "bin"
    folder.mkdir()
    for job in ("server", "sentinel", "check"):
        (folder / ("torc-" + job)).symlink_to(sandbox.program("torc-" + job))
    (folder / "redis-server").write_text("another program")
    for _ in range(2):
        (notice,) = output(ROOT / "packaging/link-names", folder).splitlines()
        assert "redis-server is another program" in notice
    assert (folder / "redis-server").read_text() == "another program"
    titles = {path.name: output(path, "--version").split(" v=")[0] for path in folder.glob("[rv]*") if path.is_symlink()}
    assert titles == {"redis-sentinel": "Redis server", "valkey-server": "Valkey server", "valkey-sentinel": "Valkey server",
                      **{name: name for name in ("redis-check-aof", "redis-check-rdb", "valkey-check-aof", "valkey-check-rdb")}}
