"""An application's machine under systemd, from the package to its removal."""
import contextlib
import shutil

from lib import TIMEOUT_S, Network, page_blocks, wait_until

INSTALL = "apt-get install -y --no-install-recommends --reinstall /srv/torc_*.deb"
CLI = "REDISCLI_AUTH=very-secret redis-cli -e "
REMAINS = "pgrep -u torc || true; find /etc/systemd /etc/torc /var/lib/torc -name 'torc-*' -o -name local-proxy 2>/dev/null || true"


class Machine:
    def __init__(self, sandbox, prepared, place):
        self.sandbox, self.place = sandbox, place
        self.tree = prepared.copy(sandbox.folder / place.address)
        sandbox.on_close(shutil.rmtree, self.tree.folder)
        self.booted, self.run = sandbox.cleanups.enter_context(contextlib.ExitStack()), self.tree.run
        self.boot()
        self.run(INSTALL + "; umask 077; echo very-secret > /etc/torc/password")

    def boot(self):
        self.booted.enter_context(self.tree.started(self.sandbox.folder / "boot.log", "--boot", machine=self.place))
        self.tree.wait_for("systemctl is-system-running --wait")

    def reboot(self):
        self.run("systemctl --no-block poweroff")
        assert self.tree.process.wait(3 * TIMEOUT_S) == 0
        self.booted.close()
        self.boot()

    def proxy_pid(self):
        return self.run("systemctl show --value -p MainPID torc-proxy@attach")


def test_life_of_a_local_proxy(sandbox, prepared):
    torc, application = (Machine(sandbox, prepared, place) for place in Network(sandbox).add_machines(2))
    torc.run("printf '%%s\\n' 'machines: [%s]' 'password-file: password' 'proxy-options: {atomic-multikey: yes}' "
             "> /etc/torc/deployment.yaml; torc-ctl up" % torc.place.address)
    attach, connect, again, detach = (block.commands.replace("10.0.0.1 10.0.0.2 10.0.0.3", torc.place.address)
                                      for block in page_blocks("local-proxy.md"))
    assert "'torc-ctl up' runs its proxy" in torc.run("! " + attach)

    assert application.run(attach) == "Ready. Applications on this machine connect to 127.0.0.1:6379."
    assert application.run(connect).startswith("OK")
    assert application.run(CLI + "CONFIG GET atomic-multikey").split() == ["atomic-multikey", "yes"]
    assert application.run("ps -o user= -p %s; systemd-analyze verify torc-proxy@attach.service" % application.proxy_pid()) == "torc"
    assert "very-secret" not in application.run("systemctl cat 'torc-*'; systemctl show 'torc-*'; ps axeww; journalctl --no-pager")
    assert application.run("grep -rl very-secret /etc /var/lib/torc | xargs stat -c %a").split() == ["600", "600"]
    pid = application.proxy_pid()
    assert "Restarted" not in application.run(attach + again) and application.proxy_pid() == pid

    # The worker's connection outlives an upgrade, and a change to a socket.
    application.run("(%sBLPOP jobs 0 > /srv/job 2>&1 &)" % CLI)
    application.tree.wait_for(CLI + "CLIENT LIST | grep cmd=blpop")
    assert "Run 'torc-ctl attach'" in application.run(INSTALL)
    assert "Restarted the proxy" in application.run("torc-ctl upgrade")
    wait_until(lambda: application.proxy_pid() != pid, "systemd knows the new process")
    assert "Use --socket /run/torc/proxy.sock" in application.run("! torc-ctl attach --socket /srv/proxy.sock")
    application.run("torc-ctl attach --socket /run/torc/proxy.sock")
    by_socket = "setpriv --reuid nobody --regid nogroup --clear-groups env %s-s /run/torc/proxy.sock " % CLI
    application.run(by_socket + "RPUSH jobs first")
    application.tree.wait_for("grep -x first /srv/job")
    assert application.run("systemctl show --value -p NRestarts torc-proxy@attach") == "0"

    torc.run("torc-ctl down")
    application.reboot()
    application.run("(%sINCR rq:waited > /srv/job 2>&1 &)" % by_socket)
    application.tree.wait_for(by_socket + "CLIENT LIST | grep cmd=incr")
    assert "is not ready" in application.run(again)
    torc.run("torc-ctl up")
    application.tree.wait_for("grep -x 1 /srv/job")

    assert "Ready." in application.run("rm -r /var/lib/torc/local-proxy; " + again)
    application.run("systemctl kill --signal=KILL torc-proxy@attach")
    application.tree.wait_for(by_socket + "GET greeting")
    application.run(detach)
    assert application.run(REMAINS + "; ls /run/torc") == ""

    application.run(attach + "apt-get remove -y torc; if pgrep -u torc; then exit 1; fi")
    assert "Ready." in application.run(INSTALL + "; " + again)
    application.run("apt-get purge -y torc")
    assert application.run(REMAINS) == ""
