"""Typing errors, outdated files and other users' files do no harm to a deployment that `torc-ctl up` runs."""
import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

from lib.file_deployment import FileDeployment

OTHER_USER = 65534
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="gives files to another user")


def start(sandbox, **settings):
    deployment = FileDeployment(sandbox, machines=1, down_after_milliseconds=10000, **settings)
    deployment.up()
    return deployment, deployment[0]


def refusal(machine, *words):
    done = machine.ctl(*words, check=False)
    assert done.returncode == 1, done.stdout
    return done.stdout


def test_the_record_has_only_a_salted_and_slow_digest_of_the_passwords(sandbox):
    deployment, _ = start(sandbox)
    words, = [line[1:] for line in deployment.record() if line[0] == "applied"]
    note = dict(zip(words[::2], words[1::2]))
    passwords = (deployment.password + "\n\n").encode() * 3
    assert note["passwords"] == hashlib.pbkdf2_hmac("sha256", passwords, note["salt"].encode(), 100000, 6).hex()


def test_a_mistyped_machine_stops_nothing(sandbox):
    _, machine = start(sandbox)
    pids = machine.pids()
    assert "does not list this machine" in machine.ctl("up", "--detach", "--machine", "127.0.0.22").stdout
    assert machine.pids() == pids and not (machine.folder / "removed").exists()


def test_an_older_file_is_named(sandbox):
    deployment, machine = start(sandbox)
    older = machine.file.read_text()
    deployment.settings["options"] = {"rename-command": 'KEYS ""'}
    deployment.write()
    machine.ctl("--yes", "apply", "--force")
    assert "later version" not in machine.up()
    machine.file.write_text(older)
    assert "--revert" in refusal(machine, "--yes", "apply")
    assert "later version" in machine.up()


def test_an_outdated_password_file_revives_no_password(sandbox):
    """`up` refuses it beside running processes, and also while all are down."""
    deployment, machine = start(sandbox)
    file, revoked = sandbox.folder / "password", deployment.password
    for text in revoked + "\nnew\n", "new\n":
        file.write_text(text)
        machine.ctl("--yes", "apply")
    for text in revoked + "\n", revoked + "\nnew\n":
        file.write_text(text)
        assert "are outdated" in refusal(machine, "up", "--detach")
        assert revoked not in (machine.folder / "proxy/torc.conf").read_text()
    machine.ctl("down")
    assert "are outdated" in refusal(machine, "up", "--detach") and not machine.pids()
    file.write_text("new\n")
    machine.up()
    assert machine.client(password="new").set("key", "value")


def test_an_older_file_stops_no_proxy(sandbox):
    deployment = FileDeployment(sandbox, machines=1, down_after_milliseconds=10000)
    machine, entry = deployment[0], deployment.settings["machines"][0]
    entry["run"] = ["server", "sentinel"]
    deployment.write()
    machine.up()
    older = machine.file.read_text()
    del entry["run"]
    deployment.write()
    machine.ctl("--yes", "apply")
    machine.file.write_text(older)
    assert "later version" in machine.up() and "proxy" in machine.pids()


def test_a_creation_that_another_machine_completed_is_not_repeated(sandbox):
    deployment, machine = start(sandbox)
    for note in (machine.folder / "record", *machine.home.glob("*.created-*")):
        note.unlink()
    (machine.folder / "creating").touch()
    deployment.settings["shards"] = 2
    deployment.write()
    output = machine.up()
    assert "Creating" not in output and "differs from" in output


@needs_root
def test_another_users_file_in_the_working_directory_is_not_used(sandbox, network):  # pylint: disable=unused-argument
    folder = sandbox.folder / "torc-data"
    folder.mkdir()
    (folder / "deployment.yaml").write_text("machines: [127.0.0.2]\nfolder: .\n")
    os.chown(folder, OTHER_USER, OTHER_USER)

    def ctl(*words):
        return subprocess.run([sandbox.program("torc-ctl"), *words], cwd=sandbox.folder, capture_output=True, text=True, check=False)

    for words in ["status"], ["up", "--dry-run"]:
        assert "belongs to another user" in ctl(*words).stderr
    assert "nothing was stopped" in ctl("-f", "torc-data/deployment.yaml", "down").stdout


@needs_root
def test_root_follows_no_link_out_of_another_users_folders(sandbox):
    _, machine = start(sandbox)
    os.chown(machine.folder / "parent.lock", OTHER_USER, OTHER_USER)  # as if that user had run `up`
    elsewhere = sandbox.folder / "elsewhere"
    (machine.folder / "proxy").rename(elsewhere)
    (machine.folder / "proxy").symlink_to(elsewhere)
    assert "is a link to a folder" in refusal(machine, "up", "--detach")
    assert (elsewhere / "torc.conf").stat().st_uid == 0
    os.chown(elsewhere, OTHER_USER, OTHER_USER)
    machine.up()


@needs_root
@pytest.mark.usefixtures("network")
def test_up_as_root_in_a_users_folder_is_explained_to_both(sandbox):
    home = pathlib.Path(tempfile.mkdtemp())  # the sandbox and the build may be closed to other users
    sandbox.on_close(shutil.rmtree, home)
    for name in "torc-ctl", "torc-server", "torc-sentinel", "torc-proxy":
        shutil.copy(sandbox.program(name), home)
    (home / "file").write_text("machines: [127.0.0.1]\nfolder: data\n")
    os.chown(home, OTHER_USER, OTHER_USER)

    def up_and_down(user):
        return "".join(subprocess.run(["./torc-ctl", "-f", "file", *words], cwd=home, user=user, group=user, text=True, check=False,
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout for words in (["up", "--detach"], ["down"]))

    remedy = ["chown", "-R", str(OTHER_USER), str(home / "data")]
    assert "Ready" in up_and_down(OTHER_USER)
    assert " ".join(remedy) in up_and_down(0)
    os.chown(next(home.rglob("*.incr.aof")), 0, 0)  # as a rewrite leaves it
    assert " ".join(remedy) in up_and_down(OTHER_USER)
    subprocess.run(remedy, check=True)
    assert "Ready" in up_and_down(OTHER_USER)


def test_a_file_without_the_password_does_not_match(sandbox):
    deployment, machine = start(sandbox)
    del deployment.settings["password-file"]
    deployment.write()
    assert "add --shrink" in refusal(machine, "--yes", "apply")
    assert "requirepass" in (machine.folder / "proxy/torc.conf").read_text()


def test_yes_alone_lets_no_fewer_sentinels_fail(sandbox):
    deployment = FileDeployment(sandbox, machines=2, sentinels=5, replicas=0, down_after_milliseconds=10000)
    deployment.up()
    for count in 4, 3:
        deployment.settings["sentinels"] = count
        deployment.write()
        assert "add --shrink" in refusal(deployment[0], "--yes", "apply")
