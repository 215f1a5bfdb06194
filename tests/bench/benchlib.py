"""What the benchmark programs share: servers and connections on top of tests/lib, and the load generator.

Every server started here listens on a free loopback port, runs in a scratch folder of its own that is
removed with it, and is ended by its process id.
"""

import contextlib
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import Connection, ReplyError, ports, wait_until
from lib.peers import module_options
from lib.process import Process
from lib.resp import encode

BENCH_DIR = os.path.dirname(os.path.abspath(__file__))
REPO_DIR = os.path.dirname(os.path.dirname(BENCH_DIR))
BUILD_DIR = os.path.join(REPO_DIR, "build", "bench")
LOAD_BINARY = os.path.join(BUILD_DIR, "load")

BINARIES = {
    "torc": os.path.join(REPO_DIR, "build", "release", "torc-server"),
    "ok": os.path.join(REPO_DIR, "build", "release", "ok_server"),
    "redis": "redis-server",
    "memcached": "memcached",
}
TITLES = {"torc": "Torc", "ok": "ok_server", "redis": "Redis", "redis8": "Redis 8.8", "valkey": "Valkey 9.1",
          "kvrocks": "Kvrocks 2.14", "memcached": "memcached",
          "baseline": "baseline"}  # another build of Torc, given by --binary
PEERS = ("redis8", "valkey")  # deps/peers knows their paths
OTHERS = ("redis", *PEERS)  # the servers that Torc is compared with
TARGETS_VARIABLE = "BENCH_TARGETS"  # of the environment: the file that target() appends to
RESULTS_VARIABLE = "BENCH_RESULTS"  # the folder of results_write()


class BenchError(Exception):
    """Something that makes a measurement impossible; its text is for the user."""


# ---- RESP ----


class Client(Connection):
    """A connection that returns simple strings as text."""

    def __init__(self, port, timeout_s=30.0):
        super().__init__("127.0.0.1", port, timeout_s, buffer_bytes=1 << 18)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def convert_line(self, data):
        return data.decode()

    def call(self, *words):
        return self.run(*words)

    def pipeline(self, commands):
        """Sends all commands at once, returns their replies."""
        self.socket.sendall(b"".join(encode(words) for words in commands))
        return [self.read() for _ in commands]

    def info(self, section="everything"):
        fields = {}
        for line in self.call("INFO", section).decode(errors="replace").splitlines():
            name, colon, value = line.partition(":")
            if colon and not line.startswith("#"):
                fields[name] = value
        return fields


# ---- servers ----


def free_port():
    port = ports.claim()[0]
    ports.release(port)  # a benchmark starts thousands of servers, and has the machine to itself
    return port


def binaries_set(overrides):
    """Takes SERVER=PATH words of a command line."""
    for word in overrides:
        kind, _, path = word.partition("=")
        if kind not in TITLES or not path:
            raise BenchError("--binary wants one of %s, '=' and a path" % ", ".join(TITLES))
        BINARIES[kind] = os.path.abspath(path)


def without_missing_peers(kinds: list[str]) -> tuple[list[str], list[str]]:
    """The kinds that can run, and a sentence for each peer that is skipped. Why it is missing goes to stderr."""
    found, skipped = [], []
    for kind in kinds:
        try:
            if kind in PEERS:
                binary_of(kind)
            found.append(kind)
        except BenchError as e:
            skipped.append("%s was skipped: it is not installed." % TITLES[kind])
            print("%s %s" % (skipped[-1], e), file=sys.stderr)
    return found, skipped


def best_other(figures: dict[str, float]) -> float | None:
    """The lowest figure, by kind of server, among the servers that Torc is compared with."""
    return min((figures[kind] for kind in OTHERS if kind in figures), default=None)


def ratio_text(figures: dict[str, float]) -> str:
    best = best_other(figures)
    return "%.2f" % (figures["torc"] / best) if best and "torc" in figures else ""


def binary_of(kind):
    if kind not in BINARIES:
        found = subprocess.run([os.path.join(REPO_DIR, "deps", "peers"), "--path", kind], capture_output=True, text=True,
                               check=False, timeout=60)
        if found.returncode != 0:
            raise BenchError(found.stderr.strip())
        BINARIES[kind] = found.stdout.strip()
    path = shutil.which(BINARIES[kind])
    if not path:
        what = "Debian's redis-server" if kind == "redis" else os.path.relpath(BINARIES[kind], REPO_DIR)
        raise BenchError("%s is not there (%s)" % (
            what, "install it" if kind in OTHERS else "build it with make"))
    return path


class Server:
    """One running server: kind is a key of TITLES; engine applies to torc and ok."""

    def __init__(self, kind, engine=None, options=()):
        self.kind, self.engine = kind, engine
        self.port = free_port()
        self.title = TITLES[kind] + (" (epoll)" if engine == "epoll" else "")
        command = [binary_of(kind), "--port", str(self.port)]
        if kind in OTHERS:
            command += ["--save", "", "--appendonly", "no", *module_options(command[0])]
        elif kind != "ok":
            command += ["--save", ""]
        if engine and kind not in OTHERS:
            command += ["--io-engine", engine]
        command += [str(o) for o in options]
        self.folder = tempfile.mkdtemp(prefix="server-", dir=build_dir())
        self.launch(command)

    def launch(self, command):
        """Starts it in self.folder, and returns when it answers on self.port."""
        self.process = Process(self.title, pathlib.Path(self.folder, "log"), command).start(cwd=self.folder)
        self.pid = self.process.pid
        try:
            wait_until(self.answers, self.title + " answers")
        except BaseException as e:
            log = self.log_tail()
            self.stop()
            if isinstance(e, AssertionError):
                raise BenchError("%s:\n%s" % (e, log)) from e
            raise

    def answers(self):
        assert self.process.is_running(), self.title + " did not start"
        try:
            with contextlib.closing(self.client(5.0)) as client:
                client.call("PING")
        except (OSError, ReplyError):
            return False
        return True

    def log_tail(self):
        return self.process.log_tail(20)

    def pin_main_thread(self, core):
        """Pins the thread that serves; helper threads, which exist by now, keep all cores."""
        os.sched_setaffinity(self.pid, {core})

    def client(self, timeout_s=30.0):
        return Client(self.port, timeout_s)

    def rss_bytes(self):
        with open("/proc/%d/status" % self.pid) as f:
            for line in f:
                if line.startswith("VmRSS:"):
                    return int(line.split()[1]) * 1024
        raise BenchError("no VmRSS")

    def used_memory(self):
        client = self.client()
        try:
            return int(client.info("memory")["used_memory"])
        finally:
            client.close()

    def stop(self):
        if self.process.is_running():
            with contextlib.suppress(AssertionError):  # it was killed instead
                self.process.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()


class NamedServer(Server):
    """Any RESP server, from its path and arguments. In them, {port} stands for the port."""

    def __init__(self, title: str, words: list[str]) -> None:  # pylint: disable=super-init-not-called
        self.title, self.port = title, free_port()
        self.folder = tempfile.mkdtemp(prefix="server-", dir=build_dir())
        self.launch([word.replace("{port}", str(self.port)) for word in words])


def tls_options(folder: str) -> list[str]:
    """Makes a certificate in `folder`; returns the options of a server that shows it and asks for none."""
    cert, key = os.path.join(folder, "server.crt"), os.path.join(folder, "server.key")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=bench",
                    "-keyout", key, "-out", cert], check=True, timeout=60, capture_output=True)
    return ["--tls-cert-file", cert, "--tls-key-file", key, "--tls-auth-clients", "no"]


def sample_turns(client: Client) -> bool:
    """Starts the sampling of turns. False: the server is no Torc, or the kernel refuses it or would drop samples."""
    try:
        often = int(pathlib.Path("/proc/sys/kernel/perf_event_max_sample_rate").read_text(encoding="ascii")) >= 5000
        return often and client.call("DEBUG", "TURN-SAMPLES", "1") == "OK"
    except (OSError, ReplyError):  # without the file the kernel has no such events
        return False


def cpu_ns(pids):
    """The processor time of all threads of these processes."""
    return sum(int(path.read_text(encoding="ascii").split()[0]) for pid in pids
               for path in pathlib.Path("/proc/%d/task" % pid).glob("*/schedstat"))


def settled(read, tolerance=0.001, timeout_s=10.0):
    """Reads a figure until two readings 200 ms apart agree, or time is up; returns the last one."""
    last, give_up = read(), time.monotonic() + timeout_s
    while True:
        time.sleep(0.2)
        value = read()
        if abs(value - last) <= tolerance * max(abs(last), 1) or time.monotonic() > give_up:
            return value
        last = value


# ---- the load generator ----


def build_dir():
    os.makedirs(BUILD_DIR, exist_ok=True)
    return BUILD_DIR


def compile_program(name, libraries=()):
    """build/bench/NAME of NAME.c and what is in the folder NAME, compiled when a source is newer."""
    folder, binary = os.path.join(BENCH_DIR, name), os.path.join(build_dir(), name)
    files = [os.path.join(folder, f) for f in sorted(os.listdir(folder))] if os.path.isdir(folder) else []
    files.insert(0, folder + ".c")
    if os.path.exists(binary) and all(os.path.getmtime(f) <= os.path.getmtime(binary) for f in files):
        return binary
    command = [os.environ.get("CC", "cc"), "-std=gnu23", "-D_GNU_SOURCE", "-O2", "-g", "-Wall", "-Wextra",
               "-pthread", "-o", binary] + [f for f in files if f.endswith(".c")] + list(libraries)
    if subprocess.run(command).returncode != 0:
        raise BenchError("%s.c does not compile" % name)
    return binary


def load_build():
    compile_program("load", ["-luring", "-lssl", "-lcrypto", "-lm"])


def load(server, commands, core=None, window=None, **options):
    """Runs the load generator against a server; returns its report. Raises on any problem in the run. A tuple repeats its option.
    `window` is a context manager. It is entered after the primer and left after the last reply, and replaces the generator's meters."""
    if isinstance(commands, str):
        commands = [commands]
    arguments = [LOAD_BINARY]
    if window:
        arguments += ["--port", str(server.port), "--pause=1"]
    elif server is not None:
        arguments += ["--port", str(server.port), *("--pid=%d" % pid for pid in getattr(server, "pids", None) or [server.pid])]
    for command in commands:
        arguments += ["--command", command]
    for name, value in options.items():
        arguments += ["--%s=%s" % (name.replace("_", "-"), one) for one in (value if isinstance(value, tuple) else [value])]
    pin = (lambda: os.sched_setaffinity(0, {core})) if core is not None else None
    with subprocess.Popen(arguments, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, preexec_fn=pin) as run:
        first = run.stdout.read(1)  # of the report, unless the generator pauses
        if first == b"\n":
            with window:
                run.stdin.write(b"\n")
                first = run.stdout.read(1)
        output, errors = run.communicate()
    who = server.title if server is not None else "the probe"
    if not (first + output).strip():
        raise BenchError("load on %s: %s" % (who, errors.decode(errors="replace").strip()))
    report = json.loads(first + output)
    if run.returncode != 0:
        raise BenchError("load on %s, %s: %s" % (who, report["name"][:60], report.get("problem")))
    return report


class Load:
    """The generator beside what is measured, until it is ended."""

    def __init__(self, server, command, rate, keys, **options):
        words = {"connections": 50, "pipeline": 16, "seconds": 3600, "keyspace": keys, **options}
        arguments = [LOAD_BINARY, "--port", str(server.port), "--command", command]
        if rate:
            arguments += ["--rate", str(rate)]
        for name, value in words.items():
            arguments += ["--" + name, str(value)]
        self.process = subprocess.Popen(arguments, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        died = self.process.poll()
        self.process.kill()
        said = self.process.stderr.read().decode(errors="replace")
        self.process.wait()
        self.process.stderr.close()
        if died is not None and kind is None:
            raise BenchError("the load ended by itself: %s" % said.strip())


def preload(server, command, n, core=None, sequence=0):
    """Sends `command` n times with __seq__ counting up."""
    return load(server, command, core, connections=50, pipeline=64, requests=n, keyspace=sequence + n,
                sequence=sequence)


# ---- results ----


def results_write(name, text, folder=None):
    """Writes NAME into `folder`: by default the one that `whole` chose, or else build/bench/results. Returns the path from the root."""
    folder = folder or os.environ.get(RESULTS_VARIABLE) or os.path.join(build_dir(), "results")
    os.makedirs(folder, exist_ok=True)
    path = os.path.join(folder, name)
    with open(path, "w") as f:
        f.write(text)
    return os.path.relpath(path, REPO_DIR)


def target(name: str, figure: float, limit: float, form: str = ".2f") -> str:
    """Judges a figure that may be at most `limit`: "pass" or "MISS". In `make bench` it also becomes a line of the summary."""
    verdict = "pass" if figure <= limit else "MISS"
    if path := os.environ.get(TARGETS_VARIABLE):
        with open(path, "a", encoding="utf-8") as lines:
            print(name, format(figure, form), format(limit, form), verdict, sep="\t", file=lines)
    return verdict


# ---- the machine, in the words that results may use ----


def machine():
    model, virtual = "unknown processor", False
    with open("/proc/cpuinfo") as f:
        for line in f:
            if line.startswith("model name"):
                model = line.split(":", 1)[1].strip()
            if line.startswith("flags"):
                virtual = " hypervisor" in line
    cores = os.cpu_count()
    kind = "%d-core-%s" % (cores, "vm" if virtual else "host")
    return {"kind": kind, "cores": cores, "model": model, "kernel": os.uname().release}


def table(header, rows):
    """A Markdown table; cells that are numbers stand right."""
    rows = list(rows)
    is_text = [i == 0 or all(str(row[i])[:1].isalpha() for row in rows if i < len(row)) for i in range(len(header))]
    lines = ["| " + " | ".join(header) + " |", "|" + "|".join("---" if text else "---:" for text in is_text) + "|"]
    lines += ["| " + " | ".join(str(c) for c in row) + " |" for row in rows]
    return "\n".join(lines)


def growing_table(header, rows):
    """As table(), and prints each row as soon as it is measured."""
    done = []
    for row in rows:
        print("  ".join(row), flush=True)
        done.append(row)
    return table(header, done)


def main_guard(main):
    """Runs main(); a BenchError becomes a message and exit status 2."""
    try:
        sys.exit(main())
    except (BenchError, ConnectionError) as e:
        print("error: %s" % e, file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
