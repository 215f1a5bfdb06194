"""A deployment's life on fresh Debian machines under systemd, each in a network namespace of its own."""
import collections
import contextlib
import re
import shlex
import shutil
import types

import redis
import yaml

from lib import TIMEOUT_S, Counters, Network, succeeds, wait_until
from lib.debian_tree import output
from lib.releases import VERSION, write_as_release

OLD = "0.2.9"
INSTALL = "apt-get install -y --no-install-recommends "


def make_older(package, folder):
    """The same package as another release."""
    output("dpkg-deb", "--raw-extract", package, folder / "old")
    for program in (folder / "old/usr/bin").iterdir():
        write_as_release(program, program, OLD)
    output("sed", "-i", "s/^Version: .*/Version: %s/" % OLD, folder / "old/DEBIAN/control")
    output("dpkg-deb", "-Znone", "--build", folder / "old", folder / "old.deb")
    return folder / "old.deb"


class Site:
    """The machines, and their operator, whose commands are counted for each task."""

    def __init__(self, sandbox, prepared, old_package):
        self.sandbox, self.prepared, self.old_package = sandbox, prepared, old_package
        self.network, self.trees, self.booted = Network(sandbox), [], {}
        self.settings = {"machines": [], "shards": 2, "replicas": 2, "acks": 1, "password-file": "password",
                         "options": {"appendonly": "yes"}}
        self.passwords = ["first-password"]
        self.task, self.commands = None, collections.Counter()

    def add_machine(self, zone):
        (machine,) = self.network.add_machines(1)
        tree = self.prepared.copy(self.sandbox.folder / machine.address)
        tree.machine, tree.zone = machine, zone
        tree.add(self.old_package, "/srv")
        self.sandbox.on_close(shutil.rmtree, tree.folder)
        self.booted[tree] = self.sandbox.cleanups.enter_context(contextlib.ExitStack())
        self.trees.append(tree)
        self.settings["machines"].append({"host": machine.address, "zone": zone})
        self.boot(tree)
        return tree

    def boot(self, tree):
        self.booted[tree].enter_context(tree.started(self.sandbox.folder / "boot.log", "--boot", machine=tree.machine))
        tree.wait_for("systemctl is-system-running --wait")

    def reboot(self):
        for tree in self.trees:
            self.type(tree, "systemctl --no-block poweroff")
        for tree in self.trees:
            assert tree.process.wait(3 * TIMEOUT_S) == 0
            self.booted[tree].close()
        for tree in self.trees:
            self.boot(tree)

    def type(self, tree, command):
        self.commands[self.task] += 1
        printed = tree.run(command)
        if not command.startswith((INSTALL, "umask")):
            print("%s# %s\n%s" % (tree.machine.address, command, printed))
        return printed

    def copy_files(self, tree):
        """Stands for one `scp` of the file and the password."""
        self.type(tree, "umask 077; cd /etc/torc; echo %s > deployment.yaml; printf '%%s\\n' %s > password"
                  % (shlex.quote(yaml.safe_dump(self.settings)), " ".join(self.passwords)))

    def set_passwords(self, *passwords):
        self.passwords = passwords
        for tree in self.trees:
            self.copy_files(tree)
        self.type(self.trees[2], "torc-ctl --yes apply")

    def client(self, tree, port=6379, **options):
        return redis.Redis(tree.machine.address, port, **{"password": self.passwords[-1], "socket_timeout": TIMEOUT_S, **options})

    def load(self, tree, name):
        """Counters through this machine's proxy. They log in with the newest password."""
        def wait_for_writes():
            wait_until(lambda: succeeds(self.client(tree).mset, {"probe:%d" % i: 1 for i in range(20)}), "all shards accept writes")

        proxy = types.SimpleNamespace(client=lambda: self.client(tree))
        return Counters(types.SimpleNamespace(sandbox=self.sandbox, proxy=proxy, wait_for_writes=wait_for_writes), 6, name + ":", 0.02)

    def wait_until_healthy(self):
        for tree in self.trees:
            tree.wait_for("torc-ctl check")

    def processes(self):
        """INFO of each process that a unit runs."""
        found = []
        for tree in self.trees:
            for unit in tree.run("systemctl list-units --plain --no-legend 'torc-*.service' | cut -d . -f 1").split():
                found.append(self.client(tree, int(unit.partition("@up-")[2] or 6379)).info("server"))
        return found


def test_a_deployment_from_one_file(sandbox, prepared, package):
    site = Site(sandbox, prepared, make_older(package, sandbox.folder))
    try:
        live_through(site)
    except Exception:
        for tree in site.trees:
            with contextlib.suppress(AssertionError):
                print(tree.machine.address, tree.run("journalctl --no-pager -n 60 -u 'torc-*'; timeout 10 torc-ctl status"))
        raise
    print(dict(site.commands))
    assert site.commands == {"set up": 9, "add a machine": 10, "change the password": 10, "upgrade": 5, "reboot": 4}


def live_through(site):
    site.task = "set up"
    first, second, third = (site.add_machine(zone) for zone in "abc")
    for tree in (third, first, second):
        site.type(tree, INSTALL + "/srv/old.deb")
        site.copy_files(tree)
        last_words = site.type(tree, "torc-ctl up")
    assert "Ready: 2 shards" in last_words
    site.wait_until_healthy()

    with site.load(second, "lasting") as lasting:
        site.task = "add a machine"
        fourth = site.add_machine("a")
        site.settings["shards"] = 3
        site.type(fourth, INSTALL + "/srv/old.deb")
        for tree in site.trees:
            site.copy_files(tree)
        for tree in reversed(site.trees):
            site.type(tree, "torc-ctl up")
        site.type(first, "torc-ctl --yes apply")
        assert fourth.machine.address + ":700" in first.run("torc-ctl check")

        site.task = "change the password"
        with site.load(fourth, "old password") as old_password:
            site.set_passwords("first-password", "second-password")
            old_password.wait_for_progress()
        with site.load(first, "new password") as new_password:
            site.set_passwords("second-password")
            new_password.wait_for_progress()
        assert not any(succeeds(site.client(tree, password="first-password").ping) for tree in site.trees)

        site.task = "upgrade"
        assert {info["torc_version"] for info in site.processes()} == {OLD}
        for tree in site.trees:
            if tree is fourth:
                assert "%s has %s" % (fourth.machine.address, OLD) in first.run("! torc-ctl --yes upgrade")
            assert "torc-ctl upgrade" in site.type(tree, INSTALL + "/srv/torc_*.deb")
        site.type(first, "torc-ctl --yes upgrade")
        assert {info["torc_version"] for info in site.processes()} == {VERSION}
        lasting.wait_for_progress()
    for counters in (lasting, old_password, new_password):
        counters.assert_undisturbed()
    for tree in site.trees:
        assert set(tree.run("systemctl show --value -p NRestarts 'torc-*.service'").split()) == {"0"}

    with site.load(second, "survivors") as survivors, site.load(first, "cut off") as cut_off:
        for tree in (first, fourth):
            tree.machine.disconnect()
        second.wait_for("torc-ctl status | grep '%s:26379 .* does not answer'" % first.machine.address)
        survivors.deployment.wait_for_writes()
        survivors.wait_for_progress()
        for tree in (first, fourth):
            tree.machine.reconnect()
        site.wait_until_healthy()
        cut_off.wait_for_progress()

        site.task = "reboot"
        site.reboot()
        site.wait_until_healthy()
        survivors.wait_for_progress()
    for counters in (survivors, cut_off):
        counters.assert_nothing_lost()
    for counters in (lasting, old_password, new_password):
        assert [int(site.client(third).get(thread.key)) for thread in counters.threads] == [thread.value for thread in counters.threads]
    for tree in site.trees:
        assert not re.search("(first|second)-password", tree.run("cat /etc/systemd/system/torc-*/*; ps axeww; journalctl --no-pager"))
