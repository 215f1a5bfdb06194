"""A Debian system in a folder, made by debootstrap and run by systemd-nspawn. Needs root."""
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from .process import Process
from .sandbox import ROOT
from .wait import TIMEOUT_S, wait_until

LONG_S = 3600  # for downloads and builds
PACKAGES = "systemd,systemd-sysv,dbus,logrotate,man-db,bash-completion,procps"
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive",
               "LANG": "C.UTF-8"}


def output(*words, timeout_s=LONG_S, **options):
    """What a command prints, errors included. It must succeed."""
    done = subprocess.run([str(word) for word in words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          encoding="utf-8", errors="replace", timeout=timeout_s, check=False, **options)
    assert done.returncode == 0, "%s\nexited with %d:\n%s" % (" ".join(done.args), done.returncode, done.stdout[-6000:])
    return done.stdout.strip()


def dockerfile_stages():
    """For each stage, its (instruction, argument) pairs."""
    text = (ROOT / "Dockerfile").read_text().replace("\\\n", "")
    return [re.findall(r"(?m)^([A-Z]+) (.*)", stage) for stage in re.split(r"(?m)^(?=FROM )", text)[1:]]


def image_instructions(target=None):
    """The pairs that make the image of `docker build --target`, beginning with those of the stages on which it stands."""
    stages = dockerfile_stages()
    named = {stage[0][1].split()[-1]: stage for stage in stages if " AS " in stage[0][1]}
    stage = named[target] if target else stages[-1]
    base = stage[0][1].split()[0]
    return (image_instructions(base) if base in named else []) + stage


@contextlib.contextmanager
def own_control_group():
    """Yields the words that run a command in a new control group. Two systemds in one group would end each other's services."""
    own = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    mounts = {"/sys/fs/cgroup": "", "/sys/fs/cgroup/unified": "", "/sys/fs/cgroup/systemd": "name=systemd"}
    parents = [mount + own[name] for mount, name in mounts.items() if os.path.exists(mount + "/cgroup.procs")]
    name = os.path.basename(tempfile.mktemp(prefix="torc-test-"))  # the same in each hierarchy
    groups = [os.path.join(parent, name) for parent in parents]

    def remove(group):
        with contextlib.suppress(OSError):  # until its last process is gone
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)
        return not os.path.exists(group)

    try:
        for group in groups:
            os.mkdir(group)
        yield ["sh", "-ec", "".join("echo $$ > '%s/cgroup.procs'; " % group for group in groups) + 'exec "$@"', "sh"]
    finally:
        wait_until(lambda: all([remove(group) for group in groups]), "the control groups are removed")


class Tree:
    def __init__(self, folder):
        self.folder, self.init, self.process = pathlib.Path(folder), None, None

    @classmethod
    def bootstrap(cls, folder, release=None, packages=PACKAGES):
        """By default the Debian release of the Dockerfile, from the mirror that this machine's apt uses."""
        release = release or re.search(r"debian:(\w+)", dict(dockerfile_stages()[0])["FROM"])[1]
        mirrors = output("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
        assert mirrors, "apt knows no Debian mirror; run apt-get update"
        output("debootstrap", "--variant=minbase", "--include=" + packages, release, folder, mirrors[0])
        (folder / "etc/dpkg/dpkg.cfg.d/quick").write_text("force-unsafe-io\n")  # the tree need not survive a power cut
        return cls(folder)

    def copy(self, folder):
        output("cp", "-a", self.folder, folder)
        return Tree(folder)

    def path(self, name):
        return self.folder / name.lstrip("/")

    def add(self, source, folder):
        self.path(folder).mkdir(parents=True, exist_ok=True)
        shutil.copy(source, self.path(folder))

    def add_source(self, folder, *clone_options):
        """A clone of the repository, with the files as they are now."""
        output("git", "clone", "--no-checkout", *clone_options, "file://%s" % ROOT, self.path(folder))
        output("git", "reset", "--quiet", cwd=self.path(folder))
        output("sh", "-c", 'git ls-files -zco --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$0"',
               self.path(folder), cwd=ROOT)

    def add_micromamba(self):
        """With it, deps/toolchain fetches the compiler and Node.js."""
        assert shutil.which("micromamba"), "a fresh tree gets its compiler through micromamba; install that on this machine"
        self.add(shutil.which("micromamba"), "/usr/bin")

    def nspawn(self, *options):
        return ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no", "--console=pipe",
                "--directory", self.folder, *options]

    def online(self, folder, *options):
        """The words that run a command in the tree, which is not booted, with this machine's network. No service starts."""
        settings = ["--setenv=%s=%s" % item for item in ENVIRONMENT.items()]
        settings += ["--setenv=" + name for name in os.environ if name.lower().endswith("_proxy")]
        # npm and micromamba need this machine's certificates behind a proxy that ends TLS.
        settings += ["--bind-ro=%s:/run/ca.crt" % os.environ.get("NODE_EXTRA_CA_CERTS", "/etc/ssl/certs/ca-certificates.crt"),
                     "--setenv=NODE_EXTRA_CA_CERTS=/run/ca.crt", "--setenv=MAMBA_SSL_VERIFY=/run/ca.crt"]
        return self.nspawn("--bind-ro=/etc/hosts", "--chdir", folder, *settings, *options)

    def run_online(self, script, folder="/"):
        return output(*self.online(folder), "sh", "-ec", script)

    @contextlib.contextmanager
    def started(self, log_path, *arguments, machine=None):
        """Runs its process 1 in a private network, so all ports are free, or on a machine of a Network."""
        network = "--network-namespace-path=/proc/%d/ns/net" % machine.holder.pid if machine else "--private-network"

        def first_process():
            assert nspawn.is_running(), nspawn.log()
            for pid in pathlib.Path("/proc/{0}/task/{0}/children".format(nspawn.pid)).read_text().split():
                with contextlib.suppress(OSError):
                    status = pathlib.Path("/proc", pid, "status").read_text()
                    if re.search(r"(?m)^NSpid:.*\s1$", status) and "nspawn" not in status.splitlines()[0]:
                        return pid
            return None

        with own_control_group() as prefix:
            words = prefix + self.nspawn(network, "--kill-signal=SIGKILL", *arguments)
            nspawn = self.process = Process("systemd-nspawn", log_path, words).start()
            try:
                self.init = wait_until(first_process, "the tree has started")
                yield self
            finally:
                if nspawn.is_running():
                    nspawn.stop()

    def run(self, script):
        """Runs a script as root in the started tree."""
        return output("nsenter", "--all", "--target", self.init, "bash", "-ec", script, env=ENVIRONMENT, timeout_s=3 * TIMEOUT_S)

    def wait_for(self, script):
        wait_until(lambda: self.run("if { %s; } >/dev/null 2>&1; then echo yes; fi" % script), script, pause_s=0.05)
