"""The steps of `make test`, `make test-full` and `make soak`. utils/test-all runs them.

Steps start in the order of their list, as soon as the builds that they need are done and their kind allows it."""
import enum
import glob
import os
from dataclasses import dataclass
from typing import Optional

from repo import ROOT

CORES = len(os.sched_getaffinity(0))
HOUR = 3600


class Kind(enum.Enum):
    COMPUTES = enum.auto()  # never looks at a clock, so it runs at the lowest priority, beside all other steps
    WAITS = enum.auto()     # drives real processes and mostly waits: a few such steps run side by side
    ALONE = enum.auto()     # drives real processes and needs the machine: only steps that compute run beside it


@dataclass(frozen=True)
class Step:
    name: str
    kind: Kind
    timeout_s: int
    command: str                  # split into words as a shell would, but not run by one
    needs: tuple[str, ...] = ()   # build steps that must have succeeded
    tool: Optional[str] = None    # the step is skipped, and says so, where this program is missing
    cores: int = 1                # that a step which computes keeps busy
    writes: Optional[str] = None  # the folder of build/ in which it runs make: one such step at a time

    @property
    def is_build(self) -> bool:
        return self.name.startswith("build-")


def build(name: str, folder: str, targets: str, needs: tuple[str, ...] = (), tool: Optional[str] = None) -> Step:
    command = "make -s -j%d --no-print-directory BUILD=%s %s" % (CORES, folder, targets)
    return Step("build-" + name, Kind.COMPUTES, HOUR, command, needs, tool, CORES, folder)


def computes(name: str, command: str, needs: tuple[str, ...] = (), timeout_s: int = 1200, cores: int = 1,
             tool: Optional[str] = None, writes: Optional[str] = None) -> Step:
    return Step(name, Kind.COMPUTES, timeout_s, command, needs, tool, cores, writes)


def waits(name: str, command: str, needs: tuple[str, ...], tool: Optional[str] = None) -> Step:
    return Step(name, Kind.WAITS, 900, command, needs, tool)


def alone(name: str, command: str, needs: tuple[str, ...], timeout_s: int = 600, tool: Optional[str] = None,
          writes: Optional[str] = None) -> Step:
    return Step(name, Kind.ALONE, timeout_s, command, needs, tool, 1, writes)


def tcl(folder: str, engine: str, more: str = "", timeout_s: int = 600) -> Step:
    command = "tests/tcl/run --quiet --server build/%s/torc-server --engine %s %s" % (folder, engine, more)
    return alone("tcl-%s-%s" % (folder, engine), command.strip(), ("build-" + folder,), timeout_s)


def simulation(name: str, settings: str, arguments: str, needs: tuple[str, ...], cores: int = 1) -> Step:
    return computes(name, "env %s utils/run-cmocka --timeout %d %s" % (settings, HOUR, arguments), needs, HOUR + 60, cores)


PROGRAMS, DEBUG, ASAN, RELEASE = ("build-programs",), ("build-debug",), ("build-asan",), ("build-release",)
NPM, RELEASED = ("build-npm",), ("build-released",)
PEERS = ("build-peers",)
REDIS = "redis-server"


def pytest_files() -> list[Step]:
    """A step for each pytest file directly in a folder of tests/: tests/failover/test_cuts.py is `failover-cuts`."""
    steps = []
    for path in sorted(glob.glob("tests/*/test_*.py", root_dir=ROOT)):
        folder, subject = path.split("/")[1], os.path.basename(path)[len("test_"):-len(".py")]
        # test_sentinel.py runs twice, in steps of its own, and `make test-package` runs tests/package.
        if path != "tests/interop/test_sentinel.py" and folder != "package":
            needs = RELEASE + PEERS + (RELEASED if subject in ("upgrade", "one_shard") else ())
            steps.append(waits(folder if subject == folder else folder + "-" + subject, "pytest-3 " + path, needs))
    return steps


BUILD_PROGRAMS = build("programs", "debug", "programs")
BUILD_DEBUG = build("debug", "debug", "unit-programs sim-programs")
BUILD_RELEASE = build("release", "release", "programs build/release/differential")
BUILD_ASAN = build("asan", "asan", "unit-programs sim-programs programs")
BUILD_FUZZ = build("fuzz", "fuzz", "fuzz-programs", tool="clang")
BUILD_RELEASED = computes("build-released", "utils/build-released", cores=CORES)
BUILD_NPM = Step("build-npm", Kind.WAITS, 600, "tests/interop/run --install")
BUILD_PEERS = Step("build-peers", Kind.WAITS, 600, "deps/peers")

# Under ten minutes on two cores, builds included. Processor time is the limit: the summary shows what each step takes.
TEST = [
    BUILD_PROGRAMS,
    BUILD_NPM,
    waits("tcl-debug-io_uring", "tests/tcl/run --quiet --server build/debug/torc-server --engine io_uring --seed 1", PROGRAMS),
    waits("quick-processes", "pytest-3 tests -m quick --build build/debug", PROGRAMS + NPM, REDIS),
    waits("quick-proxy", "tests/proxy/run --build build/debug", PROGRAMS, REDIS),
    waits("quick-crash", "tests/crash/run --server build/debug/torc-server --rounds 3", PROGRAMS),
    waits("quick-clients", "tests/interop/run --server build/debug/torc-server", PROGRAMS + NPM),
    waits("commands", "tests/unit/commands/compare_with_redis.py --start build/debug/torc-server", PROGRAMS, REDIS),
    BUILD_DEBUG,
    waits("unit", "utils/run-cmocka build/debug/tests/unit", DEBUG),
    computes("check", "utils/check"),
    computes("spec-language", "tests/unit/commands/speclang_test.py"),
    computes("reply-schemas", "tests/unit/commands/reply_schema_test.py"),
    simulation("quick-sim", "TORC_SIM_SEEDS=3 TORC_TEST_SKIP=*planted*",  # the exhaustive searches are in sim-sentinel
               "--without sentinel/failover_test --without sentinel/register_test build/debug/tests/sim", DEBUG, 2),
    computes("lint", "make -s --no-print-directory BUILD=debug lint-added", DEBUG, cores=2, writes="debug"),
]

# All the other tests: the release build, sanitizers, more seeds, planted bugs, fuzzers, and every test with real processes.
TEST_FULL = [
    BUILD_RELEASE,
    BUILD_NPM,
    BUILD_PEERS,
    BUILD_RELEASED,
    BUILD_DEBUG,
    BUILD_ASAN,
    waits("commands-release", "tests/unit/commands/compare_with_redis.py --start build/release/torc-server", RELEASE, REDIS),
    tcl("release", "epoll", "--seed 2"),
    alone("differential", "tests/differential/run", RELEASE, writes="release"),
    alone("differential-selftest", "tests/differential/selftest", RELEASE, writes="release"),
    waits("interop", "tests/interop/run --server build/release/torc-server", RELEASE + NPM),
    waits("interop-cluster", "tests/interop/cluster/run --server build/release/torc-server", RELEASE + NPM),
    waits("interop-proxy", "tests/interop/plain", RELEASE + NPM),
    waits("interop-proxy-redis", "tests/interop/plain --server redis-server", RELEASE + NPM, REDIS),
    waits("interop-sentinel", "pytest-3 tests/interop/test_sentinel.py --server redis-server", RELEASE, REDIS),
    waits("interop-sentinel-torc", "pytest-3 tests/interop/test_sentinel.py", RELEASE, REDIS),
    waits("interop-encrypted", "pytest-3 tests/interop/encrypted", RELEASE + NPM, REDIS),
    waits("interop-guided", "pytest-3 tests/interop/guided", RELEASE + NPM),
    waits("interop-guided-redis", "pytest-3 tests/interop/guided --server /usr/bin/redis-server", RELEASE + NPM, REDIS),
    *pytest_files(),
    waits("exchange", "tests/interop/exchange/run --server build/release/torc-server", RELEASE, REDIS),
    waits("exchange-aof", "tests/interop/exchange/aof --server build/release/torc-server", RELEASE, REDIS),
    *(waits("%s-%s" % (name, peer), "tests/interop/exchange/%s --peer %s" % (script, peer), RELEASE + PEERS)
      for name, script in (("exchange", "run"), ("exchange-aof", "aof")) for peer in ("redis8", "valkey")),
    waits("exchange-replication", "pytest-3 tests/interop/exchange/test_replication.py", RELEASE + PEERS, REDIS),
    waits("exchange-peers", "pytest-3 tests/interop/exchange --ignore tests/interop/exchange/test_replication.py",
          RELEASE + PEERS),
    waits("proxy", "tests/proxy/run", RELEASE, tool=REDIS),
    waits("proxy-pools", "tests/proxy/pools", RELEASE, tool="nutcracker"),
    alone("proxy-tcl", "tests/proxy/tcl", RELEASE),
    alone("proxy-tcl-shards", "tests/proxy/tcl --shards 3", RELEASE),
    waits("crash", "tests/crash/run --rounds 33", RELEASE),
    alone("bench-selftest", "tests/bench/selftest", RELEASE, writes="release"),
    alone("unit-asan", "utils/run-cmocka build/asan/tests/unit", ASAN),
    tcl("asan", "io_uring", "--seed 1"),
    waits("compression-asan", "pytest-3 tests/compression --build build/asan", ASAN),
    waits("proxy-asan", "tests/proxy/run --build build/asan --engine epoll", ASAN, tool=REDIS),
    waits("memory-compaction-asan", "pytest-3 tests/memory/test_compaction.py --build build/asan", ASAN),
    waits("memory-large-writes-asan", "pytest-3 tests/memory/test_large_writes.py --build build/asan", ASAN),
    BUILD_FUZZ,
    simulation("sim-failover", "TORC_SIM_SEEDS=40 TORC_SIM_JOBS=2", "build/debug/tests/sim/failover", DEBUG, 2),
    simulation("sim-replication", "TORC_SIM_SEEDS=100 TORC_SIM_JOBS=2", "--only replication_test build/debug/tests/sim", DEBUG, 2),
    simulation("sim-sentinel", "", "build/debug/tests/sim/sentinel", DEBUG, 2),
    simulation("sim-proxy", "", "build/debug/tests/sim/proxy", DEBUG),
    simulation("sim", "", "build/asan/tests/sim", ASAN, 2),
    computes("fuzz", "utils/run-fuzz --same build/fuzz", ("build-fuzz",), HOUR, 2, "clang"),
]

FOREIGN = "build/foreign/aarch64-linux-gnu/usr/lib/aarch64-linux-gnu"
QEMU = "qemu-aarch64"

SOAK = [
    BUILD_ASAN,
    BUILD_RELEASE,
    BUILD_DEBUG,
    alone("unit-asan", "env TORC_TEST_ROUNDS=100 utils/run-cmocka --timeout 1800 build/asan/tests/unit", ASAN, HOUR),
    tcl("asan", "io_uring", timeout_s=HOUR),
    tcl("asan", "epoll", timeout_s=HOUR),
    tcl("release", "io_uring", timeout_s=HOUR),
    alone("crash-always", "tests/crash/run --rounds 1000 --policy always", RELEASE, HOUR),
    alone("crash-others", "tests/crash/run --rounds 200 --policy everysec --policy no", RELEASE, HOUR),
    alone("interop-sentinel", "env TORC_TEST_ROUNDS=4 pytest-3 tests/interop/test_sentinel.py --server redis-server", RELEASE,
          HOUR, REDIS),
    alone("failover", "env TORC_TEST_ROUNDS=34 pytest-3 tests/failover/test_failover.py", RELEASE, HOUR),
    alone("failover-cuts", "env TORC_TEST_ROUNDS=50 pytest-3 tests/failover/test_cuts.py", RELEASE, HOUR),
    alone("proxy-suite", "tests/proxy/suite", RELEASE, HOUR),
    alone("differential", "env TORC_TEST_ROUNDS=100 tests/differential/run", RELEASE, HOUR, writes="release"),
    alone("sim", "env TORC_SIM_SEEDS=1000 utils/run-cmocka --timeout 3000 --only sim_test build/asan/tests/sim", ASAN, HOUR),
    alone("sim-proxy", "env TORC_SIM_SEEDS=2000 utils/run-cmocka --timeout 3000 build/debug/tests/sim/proxy", DEBUG, HOUR),
    alone("sim-replication", "env TORC_SIM_SEEDS=1700 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 "
          "--only replication_test build/debug/tests/sim", DEBUG, HOUR),
    alone("sim-sentinel", "env TORC_SIM_SEEDS=10000 utils/run-cmocka --timeout 3500 build/debug/tests/sim/sentinel", DEBUG, HOUR),
    alone("sim-failover", "env TORC_SIM_SEEDS=1500 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 "
          "build/debug/tests/sim/failover", DEBUG, HOUR),
    computes("build-foreign", "deps/foreign arm64", tool=QEMU),
    build("arm64", "arm64", "programs unit-programs", ("build-foreign",), QEMU),
    alone("unit-arm64", "env QEMU_LD_PREFIX=/usr/aarch64-linux-gnu QEMU_SET_ENV=LD_LIBRARY_PATH=%s utils/run-cmocka "
          "--timeout 1800 --emulator %s build/arm64/tests/unit" % (FOREIGN, QEMU), ("build-arm64",), 2 * HOUR, QEMU),
    BUILD_FUZZ,
    alone("fuzz", "utils/run-fuzz --seconds 900 build/fuzz", ("build-fuzz",), 3 * HOUR, "clang"),
]
