"""An edit of the file takes effect and keeps the data, or `up` names what is due. Its advice works to the letter."""
import os
import pty
import re
import shlex
import shutil
import signal
import subprocess

import pytest
import redis

from lib import TIMEOUT_S, Certificates, succeeds, wait_until
from lib.file_deployment import FileDeployment
from lib.stops import forget_limits, with_included_persistence

KEYS = {"key:%d" % i: b"%d" % i for i in range(100)}
ONLY_AOF = {"appendonly": "yes", "save": ""}

# Each row follows from the one before it.
DATA_OPTIONS = [
    {"appendonly": "yes"},
    {"appendonly": "no"},  # after a crash, there is no snapshot yet
    {"appendonly": "no", "dbfilename": "shop.rdb"},
    {**ONLY_AOF, "dbfilename": "other.rdb"},  # beside an outdated append-only file
    {**ONLY_AOF, "appendfilename": "log.aof"},
    {**ONLY_AOF, "appenddirname": "journal", "appendfilename": "both.aof"},
    {"appendonly": "no"},  # beside an outdated snapshot
    {"save": "", "dbfilename": "last.rdb"},
]


def start(sandbox, **settings):
    d = FileDeployment(sandbox, **{"machines": 1, "down_after_milliseconds": 10000, **settings})
    assert all(map(is_ready, d.up()))
    return d, d[0]


def edit(d, **settings):
    d.settings.update({key.replace("_", "-"): value for key, value in settings.items()})
    d.write()


def is_ready(output):
    return re.search("^Ready", output, re.M) is not None


def advice(output, command):
    return shlex.split(re.search("'torc-ctl ((?:-f [^ ]+ )?%s[^']*)'" % command, output)[1])


def follow_advice(machine):
    output = machine.up()
    assert not is_ready(output), output
    assert "Done" in machine.ctl("--yes", *advice(output, "apply")).stdout
    assert is_ready(machine.up())
    return output


def server_of(machine, **options):
    return machine.client(machine.deployment.settings["ports"]["server"], **options)


def assert_refused(machine, reason):
    """By both commands, which leave each process and its next start as they are."""
    def state():
        return machine.pids(), [path.read_text() for path in sorted(machine.folder.glob("*/torc.conf")) if "sentinel" not in path.parent.name]

    before = state()
    for words in ["--yes", "apply", "--force"], ["up", "--detach"]:
        done = machine.ctl(*words, check=False)
        assert done.returncode == 1 and reason in done.stdout and state() == before, done.stdout
    return done.stdout


def down_and_up(machine):
    machine.ctl("down")
    forget_limits(machine)
    assert is_ready(machine.up())


def up_and_crash(machine):
    assert not is_ready(machine.up())
    server = server_of(machine)
    if not server.info()["aof_enabled"]:
        server.save()
    os.kill(server.info()["process_id"], signal.SIGKILL)
    wait_until(lambda: succeeds(server_of(machine).ping), "the server is back")
    assert is_ready(machine.up())


@pytest.mark.parametrize("way", [follow_advice, down_and_up, up_and_crash])
def test_the_only_copy_survives_each_option(sandbox, way):
    def written(options):
        return options if way is follow_advice else with_included_persistence(sandbox, options)

    d, machine = start(sandbox, options=written(DATA_OPTIONS[0]))
    machine.client().mset(KEYS)
    for count, options in enumerate(DATA_OPTIONS[1:], 1):
        machine.client().incr("count")
        edit(d, options={**written(options), "timeout": str(1000 + count)})  # so that no file is an older one
        way(machine)
        assert machine.client().mget("count", *KEYS) == [b"%d" % count, *KEYS.values()], options
        assert server_of(machine).config_get(*options) == options


def test_a_file_with_which_a_server_would_not_start_is_refused(sandbox):
    d, machine = start(sandbox)
    machine.client(db=5).mset(KEYS)
    folder, = machine.folder.glob("server-*[0-9]")
    (folder / "taken.rdb").write_text("other data")
    for options, reason in ({"databases": 4}, "database 5 is in use"), ({"aclfile": "absent.acl"}, "absent.acl"), \
            ({"dbfilename": "taken.rdb"}, "taken.rdb exists"):
        edit(d, options=options)
        assert_refused(machine, reason)
    (folder / "torc.files").unlink()  # as after a start by release 0.3.0
    edit(d, options={"dbfilename": "free.rdb"})
    assert_refused(machine, "cannot prove")
    edit(d, options={"databases": 6})
    assert "Nothing was changed" in machine.ctl("--yes", "apply", check=False).stdout
    follow_advice(machine)
    assert machine.client(db=5).dbsize() == len(KEYS)


def install(sandbox, programs):
    """From now on, the sandbox runs these programs from a folder of its own."""
    sandbox.build = sandbox.folder / "bin"
    sandbox.build.mkdir(exist_ok=True)
    for name in "torc-server", "torc-sentinel", "torc-proxy", "torc-ctl":
        os.replace(shutil.copy(programs / name, sandbox.build / "partial"), sandbox.build / name)


def test_a_rollback_is_refused_while_a_change_of_the_data_is_pending(sandbox, released):
    current = sandbox.build
    install(sandbox, current)
    (sandbox.folder / "outer").write_text("outer\n")  # the older torc-ctl restarts the proxy with it
    d, machine = start(sandbox, options=ONLY_AOF, proxy_password_file="../outer")
    d.password = "outer"
    machine.client().mset(KEYS)
    for name, value in {"dbfilename": "a.rdb", "appendfilename": "a.aof", "appenddirname": "a", "databases": 4}.items():
        install(sandbox, current)
        edit(d, options={**ONLY_AOF, name: value})
        assert not is_ready(machine.up())
        install(sandbox, released)
        output = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
        assert "nothing was restarted" in output and "another '%s'" % name in output and "on each machine" in output, output
    edit(d, options=ONLY_AOF)
    machine.up()
    machine.ctl("--yes", "upgrade", "--force")
    assert machine.client().mget(*KEYS) == list(KEYS.values())


def test_hidden_options_in_a_configuration_of_the_last_release(sandbox, released):
    current, options = sandbox.build, {"rename-command": "KEYS first", "user": ["a on nopass", "b on nopass"]}
    install(sandbox, released)
    d, machine = start(sandbox, options=options)
    install(sandbox, current)
    edit(d, options={**options, "rename-command": "KEYS second"})
    assert "'torc-ctl upgrade' first" in machine.ctl("--dry-run", "apply", check=False).stdout
    machine.ctl("--yes", "upgrade", "--force")
    for edited, restarts_for in [({**options, "hz": 20}, []), ({**options, "user": "a on nopass"}, []),
                                 ({**options, "rename-command": "KEYS second"}, ["rename-command"]), ({"user": options["user"]}, ["rename-command"])]:
        edit(d, options=edited)
        output = machine.up()
        assert not is_ready(output) and re.findall(r"at a time, to change (.*)\.", output) == restarts_for, output
        assert ("delete the user b" in output) == (edited["user"] != options["user"]), output
    follow_advice(machine)
    assert server_of(machine).keys() == []


def test_roles_are_applied_without_a_restart_and_stop_a_rollback(sandbox, released):
    install(sandbox, sandbox.build)
    d, machine = start(sandbox, options={"role": "old ~* +get", "user": "app on nopass role=old"})
    edit(d, options={"role": ["app ~* +set", "spare"], "user": "app on nopass role=app"})
    output = machine.ctl("--yes", "apply").stdout
    assert "delete the role old" in output and "at a time" not in output and is_ready(machine.up()), output
    assert machine.client().execute_command("ACL", "ROLES") == [b"app", b"spare"]
    edit(d, options={"hz": 20})
    machine.ctl("--yes", "apply")
    machine.ctl("role", "set", "shared")
    install(sandbox, released)
    assert "delete the roles" in machine.ctl("--yes", "upgrade", "--force", check=False).stdout
    assert machine.client().execute_command("ACL", "DELROLE", "shared") == 1
    machine.ctl("--yes", "upgrade", "--force")


def test_a_restart_that_loses_data_is_not_done(sandbox):
    """The base of the append-only file has been overwritten, which no check before the restart sees."""
    d, machine = start(sandbox, options=ONLY_AOF)
    empty, = [path.read_bytes() for path in machine.folder.glob("*/*/*.base.rdb")]
    machine.client().mset(KEYS)
    server_of(machine).bgrewriteaof()
    wait_until(lambda: not list(machine.folder.glob("*/*/*.1.base.rdb")), "it is rewritten")
    next(machine.folder.glob("*/*/*.base.rdb")).write_bytes(empty)
    edit(d, options={**ONLY_AOF, "tcp-backlog": 100})
    done = machine.ctl("--yes", "apply", "--force", check=False)
    assert done.returncode == 1 and "lost" in done.stdout and "shard-1" in done.stdout, done.stdout


def test_a_restart_evicts_no_keys_that_a_new_shard_would_take(sandbox):
    (sandbox.folder / "a.conf").write_text("maxmemory-policy allkeys-lru\n")
    d, machine = start(sandbox, memory="60mb", options={"include": str(sandbox.folder / "a.conf")})
    for i in range(340):
        machine.client().set(i, os.urandom(95000))
    machine.ctl("down")
    edit(d, shards=2)
    follow_advice(machine)
    assert machine.client().dbsize() == 340 and server_of(machine).config_get("maxmemory") == {"maxmemory": str(30 << 20)}


def test_up_names_each_kind_of_difference(sandbox):
    d, machine = start(sandbox, password=None)
    edit(d, options={"hz": 20, "user": "app on >first ~* +@all"})
    down_and_up(machine)

    # No `apply` has seen the deleted option, and CONFIG GET shows no user.
    machine.ctl("user", "set", "app", "-del")  # from now on, it overrides the servers' files
    edit(d, options={"user": "app on >second %R~a:* +@all -@dangerous +info (+set ~b:*)"})
    output = follow_advice(machine)
    assert "hz from '20'" in output and "give the user app" in output
    assert server_of(machine, username="app", password="second").ping()
    with pytest.raises(redis.RedisError):
        server_of(machine, username="app", password="first").ping()

    # What `apply` has set for all servers overrides their files.
    machine.ctl("down")
    edit(d, options={"hz": 30})
    assert "to '30'" in follow_advice(machine)

    assert "sets no password" in machine.ctl("-a", "secret", "up", "--detach", check=False).stdout
    (sandbox.folder / "password").write_text("secret\n")
    edit(d, password_file="../password")
    assert "Require a password" in follow_advice(machine)

    machine.ctl("down")
    edit(d, options={"hz": 30, "rename-command": 'CONFIG ""'})
    output = machine.up()
    assert not is_ready(output) and "refuses the command CONFIG" in output


# How an edit is carried out, the file's lines, and the logins that then work. Each row follows from the one before it.
USER_EDITS = [
    ("restart", ["a on >1 &* +ping", "b on >1 +ping", "d on >1 +ping"], "a1 b1 d1"),
    ("apply", ["a on >2 &* +ping", "b on >1 +ping"], "a2 b1"),  # only `up` has seen d
    ("one restart", ["a on >2 &* +ping", "c on >1 +ping"], "a2 c1"),
    ("apply", ["a on >2 +ping", "c on >1 +ping", "default on >secret ~* &* +@all -lolwut"], "a2 c1"),
    ("restart and advice", ["b on >2 +ping"], "b2"),
    ("apply", [], ""),
]


def test_edits_of_user_lines_take_effect(sandbox):
    d, machine = start(sandbox, shards=2, password="secret", options={"user": ["a on >2 +ping", "b on >1 +ping", "c on >1 +ping"]})
    first = d.settings["ports"]["server"]
    machine.ctl("user", "set", "x", "on", ">1", "+ping")  # no file has it, so it stays
    for way, lines, logins in USER_EDITS:
        edit(d, options={"user": lines} if lines else {})
        if way == "restart":
            down_and_up(machine)
        elif way == "apply":
            pids = machine.pids()
            assert "Done" in machine.ctl("--yes", "apply").stdout and machine.pids() == pids
        else:
            if way == "one restart":
                machine.up()
                server_of(machine).shutdown()
                wait_until(lambda: machine.up() and "'torc-ctl apply' with" in machine.ctl("check", check=False).stdout, "the users differ")
            else:
                machine.ctl("down")
            follow_advice(machine)
        for client in machine.client(), machine.client(first), machine.client(first + 1):
            assert {user + password for user in "abcdx" for password in "12" if logs_in(client, user, password)} == {"x1", *logins.split()}, lines
        listed = machine.ctl("user", "list").stdout
        for rule in r"\ba on .*&\*", "-lolwut":
            assert bool(re.search(rule, listed)) == bool(re.search(rule, "\n".join(lines))), listed


def logs_in(client, user, password):
    with client.client() as one:
        try:
            return one.auth(password, user)
        except (redis.AuthenticationError, redis.ResponseError):
            return False


def test_a_saved_acl_file_gets_the_new_password(sandbox):
    path = sandbox.folder / "users.acl"
    path.write_text("user app on >own +ping\n")
    d, machine = start(sandbox, password="old", options={"aclfile": str(path)})
    server_of(machine).acl_save()
    (sandbox.folder / "new-password").write_text("new\n")
    edit(d, password_file="../new-password")
    down_and_up(machine)
    server = server_of(machine, password="new")
    assert logs_in(server, "app", "own") and not logs_in(server, "default", "old")


def test_a_removed_replica_joins_again(sandbox):
    d, machine = start(sandbox, replicas=1)
    machine.client().mset(KEYS)
    for then in "nothing", "restart", "new shard":
        replica, = [port for port in range(d.settings["ports"]["server"], d.settings["ports"]["server"] + 2)
                    if machine.client(port).info()["role"] == "slave"]
        machine.ctl("--yes", "remove", "shard-1", "%s:%d" % (machine.host, replica))
        wait_until(lambda: machine.client(replica).execute_command("GUARD", "STATUS")[1] == b"", "the replica knows")
        if then == "restart":
            machine.ctl("down")
        if then == "new shard":
            edit(d, shards=2)
            machine.ctl("--yes", *advice(machine.up(), "add"))
        follow_advice(machine)
        assert machine.client().mget(*KEYS) == list(KEYS.values())


def test_a_hung_server_does_not_hide_the_other_processes_of_its_machine(sandbox):
    d, machine = start(sandbox, machines=2, replicas=1)
    pid = server_of(d[1]).info()["process_id"]
    os.kill(pid, signal.SIGSTOP)
    sandbox.on_close(os.kill, pid, signal.SIGCONT)
    output = machine.ctl("--dry-run", "apply", check=False).stdout
    assert re.findall(r"The (\w+) \S+ does not answer", output) == ["server"], output


def test_a_hung_server_gets_no_untried_configuration(sandbox):
    d, machine = start(sandbox, replicas=1)
    port = d.settings["ports"]["server"] + 1
    conf, pid = machine.folder / ("server-%d/torc.conf" % port), machine.pids()["server-%d" % port]
    before = conf.read_text()
    conf.with_suffix(".conf.trial").write_text("left by an interrupted run\n")
    server = machine.client(port)
    server.response_callbacks.clear()
    verdict = server.execute_command("SHUTDOWN", "RESTART", "CHECK")
    assert verdict[verdict.index(b"problem") + 1] == b""
    os.kill(pid, signal.SIGSTOP)
    sandbox.on_close(os.kill, pid, signal.SIGCONT)
    edit(d, options={"dbfilename": "new.rdb"})
    output = machine.ctl("up", "--detach", "--timeout", 1, check=False).stdout
    assert "keeps the former one" in output and conf.read_text() == before
    assert "does not answer (no reply within 1000 ms)" in output and not is_ready(output)
    os.kill(pid, signal.SIGCONT)
    machine.up()
    assert "new.rdb" in conf.read_text() and not list(machine.folder.glob("*/*.trial"))


def test_turn_tls_on_and_off(sandbox):
    tls = Certificates(sandbox.folder / "tls", "ec")
    d, machine = start(sandbox, machines=2, replicas=1)
    machine.client().mset(KEYS)
    edit(d, tls={"cert-file": tls.path("node.crt"), "key-file": tls.path("node.key"), "ca-cert-file": tls.path("ca.crt")})
    for reason, options in ("turns TLS on", tls.client_options()), ("turns TLS off", {}):
        machine.ctl("--yes", *advice(assert_refused(machine, reason), "down"))
        assert all(map(is_ready, d.up()))
        assert machine.client(**options).mget(*KEYS) == list(KEYS.values())
        d.settings.pop("tls", None)
        d.write()


def test_relative_paths_of_certificates_begin_at_each_machine_s_file(sandbox):
    tls = Certificates(sandbox.folder / "tls", "ec")
    d = FileDeployment(sandbox, machines=2, down_after_milliseconds=10000)
    for folder in "old/tls", "tls":
        for machine in d.machines:
            shutil.copytree(sandbox.folder / "tls", machine.home / folder)
        edit(d, tls={"cert-file": folder + "/node.crt", "key-file": folder + "/node.key", "ca-cert-file": tls.path("ca.crt")})
        if folder == "tls":
            follow_advice(d[0])
            d[1].file = d[1].home / "old/../deployment.yaml"
        assert all(map(is_ready, d.up()))
        for machine in d[0], d[1], d[0]:
            assert "To match" not in machine.ctl("apply").stdout
            assert machine.client(**tls.client_options()).config_get("tls-key-file") == {"tls-key-file": str(machine.home / folder / "node.key")}


@pytest.mark.parametrize("name, has_terminal", [("dump.rdb", True), ("dump.rdb", False), ("appendonlydir", False)])
def test_up_offers_the_files_of_a_single_server(sandbox, name, has_terminal):
    place = sandbox.folder / "old data"
    place.mkdir()
    old = sandbox.server("--dir", str(place), *(["--save", "60 1"] if name == "dump.rdb" else ["--appendonly", "yes", "--save", ""]))
    old.client().mset(KEYS)
    old.stop()
    machine = FileDeployment(sandbox, machines=1, shards=2, down_after_milliseconds=10000)[0]

    def up(**streams):
        words = ["setsid", "--wait", "--ctty"] * ("stdin" in streams) + machine.command("up", "--detach")
        return subprocess.run(words, cwd=place, text=True, timeout=2 * TIMEOUT_S, check=True, **streams).stdout

    if has_terminal:
        keyboard, terminal = pty.openpty()
        sandbox.on_close(os.close, keyboard)
        sandbox.on_close(os.close, terminal)
        os.write(keyboard, b"y\n")
        up(stdin=terminal, stdout=terminal)
    else:
        machine.ctl("--yes", *advice(up(capture_output=True), "import"))
    assert machine.client().mget(*KEYS) == list(KEYS.values())
    assert name not in up(capture_output=True)


# Where the users are, and their logins. Each row follows from the one before it.
USER_FILES = [("aclfile", "a1 b1"), ("aclfile", "a2"), ("user", "a1 b2"), ("relative aclfile", "a2 c1"), ("relative aclfile", "c2"),
              (None, ""), ("include", "a1 d1")]


def test_users_follow_their_files(sandbox):
    d, machine = start(sandbox, shards=2)
    path, servers = sandbox.folder / "users.acl", sorted(machine.folder.glob("server-*[0-9]"))
    for count, (source, logins) in enumerate(USER_FILES):
        lines = ["%s on >%s +ping (+get ~it's)" % tuple(login) if source == "aclfile" else "%s on >%s +ping" % tuple(login)
                 for login in logins.split()]
        for folder in sandbox.folder, *servers:
            if logins == "c2" and folder == servers[1]:
                assert "Make them equal" in machine.up()
            (folder / path.name).write_text("".join("user\t%s\n" % line for line in lines))
        if source != USER_FILES[count - 1][0]:
            edit(d, options={None: {}, "user": {"user": lines}, "relative aclfile": {"aclfile": path.name}}.get(source, {source: str(path)}))
        follow_advice(machine)
        assert {user + password for user in "abcd" for password in "12" if logs_in(machine.client(), user, password)} == set(logins.split())


def test_edits_inside_named_files_take_effect(sandbox):
    outer, inner, users = (sandbox.folder / name for name in ("outer.conf", "1.inner", "users.acl"))
    outer.write_text('dir ./\ndaemonize no\nrequirepass secret\nlogfile ""\nsave 900 1\nsave 60 100\ninclude %s/*.inner\n' % sandbox.folder)
    users.write_text("user a on >1 +ping\n")
    _, machine = start(sandbox, password="secret", options={"include": str(outer)}, sentinel_options={"aclfile": str(users)})
    machine.client(db=5).mset(KEYS)
    inner.write_text("# dir /\n")
    assert is_ready(machine.up())
    machine.ctl("config", "set", "hz", 20)  # from now on, it overrides the files
    inner.write_text("appendonly yes\nhz 30\nuser a on >1 +ping\n")
    follow_advice(machine)
    assert server_of(machine).config_get("appendonly", "hz") == {"appendonly": "yes", "hz": "30"}
    server_of(machine).config_rewrite()
    assert "matches" in machine.ctl("--dry-run", "apply").stdout
    for line in "requirepass other", "DIR %s" % sandbox.folder, "daemonize yes", "port 0":
        inner.write_text(line)
        assert_refused(machine, "overrides '%s'" % line.split()[0].lower())
    inner.write_text("user default on >other ~* &* +@all\n")
    assert_refused(machine, "overrides 'password-file'")
    inner.write_text("databases 4\n")
    assert "database 5 is in use" in machine.ctl("--yes", "apply", "--force", check=False).stdout
    inner.write_text("appendonly yes\nhz 30\nuser a on >1 +ping\n")
    users.write_text("user a on >2 +ping\n")
    assert "has other users than %s" % users in machine.up()
    down_and_up(machine)
    assert machine.client(db=5).dbsize() == len(KEYS)


def test_included_lines_that_endanger_data_need_shrink(sandbox):
    path, other, safe = sandbox.folder / "a.conf", sandbox.folder / "b.conf", "appendonly yes\nmaxmemory-policy allkeys-lru\n"
    path.write_text(safe)
    d, machine = start(sandbox, options={"include": str(path)})
    machine.client().mset(KEYS)
    for file, line in (path, "maxmemory 1000"), (path, "appendonly no"), (other, "maxmemory 1000"):
        path.write_text(safe)
        file.write_text(safe + line)
        edit(d, options={"include": str(file)})
        done = machine.ctl("--yes", "apply", "--force", check=False)
        assert done.returncode == 1 and "add --shrink" in done.stdout and "(%s)" % line.split()[0] in done.stdout, done.stdout
        assert "==>" not in done.stdout and str(path) in next(machine.folder.glob("server-*/torc.conf")).read_text()
    for text, shrinks in (safe + "maxmemory 1gb\nsave 900 1", False), ('save ""', True):
        other.write_text(text)
        assert ("--shrink" in follow_advice(machine)) == shrinks
        assert machine.client().dbsize() == len(KEYS)
    assert "has no persistence" in machine.ctl("--yes", "down").stdout


def test_a_shared_included_value_is_checked_on_all_machines(sandbox):
    path = sandbox.folder / "a.conf"
    path.write_text("maxmemory 20mb\nmaxmemory-policy allkeys-lru\n")
    d, machine = start(sandbox, machines=2, shards=2, replicas=0, sentinels=1, options={"include": str(path)})
    machine.ctl("config", "set", "maxmemory", "1gb")
    key = next(key for key in KEYS if machine.client().set(key, "") and server_of(d[1]).dbsize())
    machine.client().set(key, os.urandom(25 << 20))
    done = machine.ctl("--yes", "apply", check=False)
    assert machine.client().exists(key) and done.returncode == 1 and "add --shrink" in done.stdout, done.stdout


def test_an_upgrade_needs_shrink_for_included_lines_that_endanger_data(sandbox, released):
    current, path, safe = sandbox.build, sandbox.folder / "a.conf", "appendonly no\nmaxmemory-policy allkeys-lru\n"
    path.write_text(safe)
    install(sandbox, released)
    _, machine = start(sandbox, options={"include": str(path)})
    machine.ctl("config", "set", "appendonly", "yes")  # which overrides the included line
    machine.client().mset(KEYS)
    for last_line, flags in ("", []), ('save ""', ["--shrink"]):  # from the last release, and then from this one
        install(sandbox, current)
        for line in "maxmemory 1kb", 'save ""':
            path.write_text(safe + line)
            said = machine.ctl("--yes", "upgrade", "--force", check=False).stdout
            assert "nothing was restarted" in said and "(%s)" % line.split()[0] in said, said
        path.write_text(safe + last_line)
        machine.ctl("--yes", "upgrade", "--force", *flags)
        assert machine.client().dbsize() == len(KEYS)


def test_included_lines_hold_for_the_proxy_and_for_a_stop(sandbox):
    path = sandbox.folder / "a.conf"
    path.write_text('databases 32\nprotected-mode yes\nsave ""\n')
    d = FileDeployment(sandbox, machines=1, password=None)
    machine = d[0]
    machine.file.write_text(machine.file.read_text() + "options: {protected-mode: 'no', include: %s}\n" % path)  # in this order
    assert is_ready(machine.up()) and machine.client(db=31).mset(KEYS)
    assert "protected-mode yes" in (machine.folder / "proxy/torc.conf").read_text()
    machine.ctl("down")
    assert not list(machine.folder.glob("*/*.rdb"))


def test_down_finds_a_server_in_an_included_dir(sandbox, released):
    current, path, elsewhere = sandbox.build, sandbox.folder / "a.conf", sandbox.folder / "elsewhere"
    path.write_text("")
    install(sandbox, released)
    _, machine = start(sandbox, options={"include": str(path)})
    name = "server-%d" % machine.deployment.settings["ports"]["server"]
    elsewhere.mkdir()
    path.write_text("dir %s\n" % elsewhere)
    os.kill(machine.pids()[name], signal.SIGKILL)
    wait_until(lambda: name not in machine.pids() and succeeds(server_of(machine).info), "it runs in the included folder")
    pid = server_of(machine).info()["process_id"]
    wait_until(lambda: (machine.folder / (name + ".pid")).read_text().strip() != str(pid), "the parent has lost track of it")
    install(sandbox, current)
    done = machine.ctl("down", check=False)
    if is_left := succeeds(server_of(machine).info):
        os.kill(pid, signal.SIGKILL)
    assert done.returncode == 0 and not is_left, done.stdout


def test_the_note_of_a_replaced_machine_prevents_an_empty_deployment(sandbox):
    d, old = start(sandbox)
    old.ctl("down")
    new = d.add_machine()
    edit(d, machines=d.settings["machines"][1:])
    shutil.copy(next(old.home.glob("*.created-*")), new.home)
    done = new.ctl("up", "--detach", check=False)
    assert done.returncode == 1 and "lost" in done.stdout and old.host in done.stdout and not new.pids(), done.stdout
    assert is_ready(new.ctl(*advice(done.stdout, "up --new"), "--detach").stdout)


def test_included_files_of_proxies_and_sentinels(sandbox):
    path = sandbox.folder / "a.conf"
    path.write_text("maxclients 500\n")
    _, machine = start(sandbox, proxy_options={"include": str(path)}, sentinel_options={"include": str(path)})
    path.write_text("maxclients 600\n")
    follow_advice(machine)
    for port in map(machine.deployment.settings["ports"].get, ("proxy", "sentinel")):
        assert machine.client(port).info("clients")["maxclients"] == 600


def test_an_override_of_the_last_release_stays(sandbox, released):
    current, path = sandbox.build, sandbox.folder / "redis.conf"
    (sandbox.folder / "login").write_text("secret\n")
    path.write_text("masterauth-file %s/login\n" % sandbox.folder)
    install(sandbox, released)
    _, machine = start(sandbox, password="secret", options={"include": str(path)})
    install(sandbox, current)
    machine.ctl("--yes", "upgrade", "--force")
    assert "uses the included value" in follow_advice(machine)
    kept = path.read_text()
    path.write_text("masterauth wrong\n")
    assert "sets 'masterauth' to another password" in machine.ctl("--yes", "apply", "--force", check=False).stdout
    path.write_text(kept)
    install(sandbox, released)
    machine.ctl("--yes", "upgrade", "--force")
    assert is_ready(machine.up())
