"""The steps of `make test`, .ci/run, `make test-full` and `make soak`. utils/test-all runs them.

Steps start in the order of their list, as soon as the builds that they need are done and their kind allows it."""
import enum
import glob
import os
import platform
import re
import subprocess
import zlib
from dataclasses import dataclass, replace
from typing import Optional

from repo import ROOT, text

CORES = len(os.sched_getaffinity(0))
HOUR = 3600


def git(*words: str) -> str:
    """What it prints; nothing outside a clone."""
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()


GIVEN_SEED = os.environ.get("TORC_TEST_SEED")
FIXED_SEED = int(GIVEN_SEED or 1)  # of `make test`
SEED = int(GIVEN_SEED or 2 + zlib.crc32(git("rev-parse", "HEAD").encode()) % 100000)  # of `make test-full` and the rotating share


class Kind(enum.Enum):
    """Steps that compute run beside all others. The other kinds never run together, so that no lease expires for lack of a core."""
    COMPUTES = enum.auto()  # never looks at a clock, so it runs at the lowest priority
    WAITS = enum.auto()     # drives real processes and mostly waits; it may depend on leases and timeouts
    BUSY = enum.auto()      # drives real processes and keeps a core busy; it must tolerate another such step
    ALONE = enum.auto()     # drives real processes and needs the machine


# Beyond these bounds, the memory or the disk would run short before the cores.
AT_ONCE = {Kind.WAITS: min(2 * CORES + 1, 16), Kind.BUSY: min(CORES, 6), Kind.ALONE: 1}
# `make test-full` reaches these only while the cores have idle time.
AT_ONCE_FULL = {**AT_ONCE, Kind.WAITS: min(4 * CORES, 16), Kind.BUSY: min(CORES + 1, 6)}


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
    seed: Optional[int] = None    # its TORC_TEST_SEED; without one, tests draw their own

    @property
    def is_build(self) -> bool:
        return self.name.startswith("build-")


def seeded(seed: int, steps: list[Step]) -> list[Step]:
    return [step if step.is_build else replace(step, seed=seed) for step in steps]


def build(name: str, folder: str, targets: str, needs: tuple[str, ...] = (), tool: Optional[str] = None) -> Step:
    command = "make -s -j%d --no-print-directory BUILD=%s %s" % (CORES, folder, targets)
    return Step("build-" + name, Kind.COMPUTES, HOUR, command, needs, tool, CORES, folder)


def computes(name: str, command: str, needs: tuple[str, ...] = (), timeout_s: int = 1200, cores: int = 1,
             tool: Optional[str] = None, writes: Optional[str] = None) -> Step:
    return Step(name, Kind.COMPUTES, timeout_s, command, needs, tool, cores, writes)


def waits(name: str, command: str, needs: tuple[str, ...], tool: Optional[str] = None, timeout_s: int = 900) -> Step:
    return Step(name, Kind.WAITS, timeout_s, command, needs, tool)


def busy(name: str, command: str, needs: tuple[str, ...], tool: Optional[str] = None, timeout_s: int = 900) -> Step:
    return Step(name, Kind.BUSY, timeout_s, command, needs, tool)


def alone(name: str, command: str, needs: tuple[str, ...], timeout_s: int = 600, tool: Optional[str] = None,
          writes: Optional[str] = None) -> Step:
    return Step(name, Kind.ALONE, timeout_s, command, needs, tool, 1, writes)


def tcl(folder: str, engine: str, more: str = "", timeout_s: int = 600) -> Step:
    command = "tests/tcl/run --quiet --server build/%s/torc-server --engine %s %s" % (folder, engine, more)
    return Step("tcl-%s-%s" % (folder, engine), Kind.ALONE, timeout_s, command.strip(), ("build-" + folder,))


def simulation(name: str, settings: str, arguments: str, needs: tuple[str, ...], cores: int = 1) -> Step:
    return computes(name, "env %s utils/run-cmocka --timeout %d %s" % (settings, HOUR, arguments), needs, HOUR + 60, cores)


PROGRAMS, UNITS, SIMS = ("build-programs",), ("build-units",), ("build-sims",)
ASAN, RELEASE = ("build-asan",), ("build-release",)
NPM, RELEASED = ("build-npm",), ("build-released",)
PEERS = ("build-peers",)
REDIS = "redis-server"
OVER_TCP = "env TORC_TEST_TRANSPORT=tcp pytest-3 -m 'not soak' "  # as between machines; the default is shared memory
WITH_DEBUG_BUILD = "-m 'not soak and not quick' --build build/debug"  # `make test` runs the quick tests with that build
NO_PLANTS = "TORC_TEST_SKIP=*planted*"  # planted bugs test the checkers, so the soak searches for them

# The build step behind each fixture of tests/conftest.py that needs one.
FIXTURE_NEEDS = {"peer|redis7|redis8|redis8_with|valkey|redisvl_python": PEERS, "npm_packages": NPM, "released": RELEASED,
                 "latest_release": ("build-latest-release",), "fourth_release": ("build-fourth-release",),
                 "sixth_release": ("build-sixth-release",), "npm_applications": ("build-npm-applications",)}
# Steps of pytest_files(), by the beginning of their names.
BUSY_FILES = ("matrix", "laws", "applications", "compression", "differential", "memory", "proxy-messages", "scaling-grow", "view-browser",
              "manual-website", "monitoring-alerts", "disk-paths", "disk-large_requests", "disk-working_memory", "beside",
              "backup-own_backup", "backup-slow_readers", "known-pools", "crash")
# These measure or use the programs as they are shipped, as do tests with the last release. All others use the debug build.
RELEASE_FILES = ("applications", "compression", "containers", "differential", "interop", "manual", "memory", "scaling-grow",
                 "scaling-make_cluster", "search-libraries", "security", "sketches", "view-browser", "beside", "crash", "proxy-pools")
LONG_FILES = ("laws", "matrix", "deployment", "sites", "migration", "manual-upgrade", "beside", "history-money", "proxy-outages",
              "monitoring-alerts", "proxy-messages", "scaling-grow", "view-browser", "memory-control_groups")


def fixture_needs(path: str) -> tuple[str, ...]:
    """A file uses a fixture if it names it among a function's parameters, or in quotes."""
    return tuple(step for names, needs in FIXTURE_NEEDS.items() for step in needs
                 if re.search(r'def \w+\([^)]*\b({0})\b|"({0})"'.format(names), text(path)))


def pytest_files() -> list[Step]:
    """A step for each pytest file directly in a folder of tests/: tests/failover/test_cuts.py is `failover-cuts`."""
    steps = []
    for path in sorted(glob.glob("tests/*/test_*.py", root_dir=ROOT)):
        folder, subject = path.split("/")[1], os.path.basename(path)[len("test_"):-len(".py")]
        if folder == "package" or re.search(r"\npytestmark = pytest.mark.(soak|quick)\n", text(path)):  # other targets run it
            continue
        name = folder if subject == folder else folder + "-" + subject
        needs = fixture_needs(path)
        shipped = name.startswith(RELEASE_FILES) or (RELEASED[0] in needs and folder != "levels")
        options, programs = ("-m 'not soak'", RELEASE) if shipped else (WITH_DEBUG_BUILD, PROGRAMS)
        make_step = busy if name.startswith(BUSY_FILES) else waits
        steps.append(make_step(name, "pytest-3 %s %s" % (path, options), programs + needs,
                               timeout_s=HOUR if folder in ("laws", "beside") else 900))
    return sorted(steps, key=lambda step: not step.name.startswith(LONG_FILES))


def rotating_share(count: int) -> list[Step]:
    """Steps of `make test-full` that mostly wait and need no further build. Each commit takes the next ones of a shuffled order.
    TORC_TEST_TURN stands in for the number of commits. Tests that need a missing peer are skipped."""
    steps = [step for step in pytest_files() if step.kind is Kind.WAITS and set(step.needs) <= set(PROGRAMS + NPM + PEERS)]
    steps.sort(key=lambda step: zlib.crc32(step.name.encode()))
    first = count * int(os.environ.get("TORC_TEST_TURN") or git("rev-list", "--count", "HEAD") or 0)
    return [replace(steps[i % len(steps)], needs=PROGRAMS + NPM) for i in range(first, first + count)]


def quick_tests(name: str, folders: str) -> Step:
    return waits("quick-processes-" + name, "pytest-3 %s -m quick --build build/debug" % folders, PROGRAMS + NPM, REDIS)


BUILD_PROGRAMS = build("programs", "debug", "programs")
BUILD_UNITS = build("units", "debug", "unit-programs")
BUILD_SIMS = build("sims", "debug", "sim-programs")
BUILD_RELEASE = build("release", "release", "programs build/release/differential")
FUZZ_OBJECTS = " ".join("build/fuzz/obj/%so" % path[:-1] for path in sorted(glob.glob("tests/fuzz/*.c", root_dir=ROOT)))
BUILD_RELEASED = computes("build-released", "utils/build-released", timeout_s=HOUR, cores=CORES)
BUILD_LATEST_RELEASE = computes("build-latest-release", "utils/build-released --latest", timeout_s=HOUR, cores=CORES)
BUILD_SIXTH_RELEASE = computes("build-sixth-release", "utils/build-released --sixth", timeout_s=HOUR, cores=CORES)
BUILD_FOURTH_RELEASE = computes("build-fourth-release", "utils/build-released --fourth", timeout_s=HOUR, cores=CORES)
BUILD_NPM = Step("build-npm", Kind.WAITS, 600, "deps/npm interop")
BUILD_PEERS = Step("build-peers", Kind.WAITS, 600, "deps/peers")

QEMU = "qemu-aarch64"
BUILD_FOREIGN = computes("build-foreign", "deps/foreign arm64", tool=QEMU)
RUN_ON_ARM64 = ("env QEMU_LD_PREFIX=/usr/aarch64-linux-gnu "
                "QEMU_SET_ENV=LD_LIBRARY_PATH=build/foreign/aarch64-linux-gnu/usr/lib/aarch64-linux-gnu "
                "utils/run-cmocka --timeout 1800 --emulator " + QEMU)
# The first x86-64 processor has none of the extensions that a compiler flag could bring in.
ON_OLDEST_X86 = [
    build("kernels", "debug", "build/debug/tests/unit/kernels/kernels_test"),
    computes("kernels-oldest-x86", "env QEMU_CPU=Opteron_G1 utils/run-cmocka --emulator qemu-x86_64 --only kernels_test "
             "build/debug/tests/unit", ("build-kernels",), tool="qemu-x86_64"),
] if platform.machine() == "x86_64" else []

CLUSTER_FOLDERS = ["tests/" + name for name in ("deployment", "failover", "migration", "proxy", "scaling", "sites", "transactions")]

# The same on every commit, and in five minutes on two cores after the builds. Processor time is the limit.
TEST = seeded(FIXED_SEED, [
    BUILD_PROGRAMS,
    BUILD_NPM,
    waits("tcl-debug-io_uring", "tests/tcl/run --quiet --server build/debug/torc-server --engine io_uring --tags -timing "
          "--seed %d" % FIXED_SEED, PROGRAMS),
    quick_tests("cluster", " ".join([*CLUSTER_FOLDERS, "--ignore tests/proxy/cases"])),
    quick_tests("other", " --ignore ".join(["tests", "tests/interop", *CLUSTER_FOLDERS])),
    quick_tests("proxy", "tests/proxy/cases"),
    quick_tests("clients", "tests/interop"),
    waits("commands", "tests/unit/commands/compare_with_redis.py --start build/debug/torc-server", PROGRAMS, REDIS),
    BUILD_UNITS,
    waits("unit", "utils/run-cmocka --without keyspace/walk_test build/debug/tests/unit", UNITS),
    BUILD_SIMS,
    computes("spec-language", "tests/unit/commands/speclang_test.py"),
    computes("reply-schemas", "tests/unit/commands/reply_schema_test.py"),
    simulation("quick-sim", "TORC_SIM_SEEDS=1 " + NO_PLANTS,  # the exhaustive searches are in sim-sentinel
               "--without sentinel/failover_test --without sentinel/register_test --without sentinel/standby_test "
               "--without failover/once_test build/debug/tests/sim", SIMS, 2),
    simulation("quick-sim-once", "TORC_SIM_SEEDS=1 TORC_TEST_ONLY=lost_*", "--only once_test build/debug/tests/sim/failover", SIMS),
])

# What .ci/run adds to `make test`. The aim is ten minutes for both, with the builds.
CI = seeded(SEED, [
    BUILD_PROGRAMS,
    BUILD_NPM,
    waits("quick-operator", "tests/operating/run 3 --count 2 --conditions --steps edit-fixed-option+restart-each crash-all "
          "--build build/debug", PROGRAMS),
    waits("quick-bill", "pytest-3 tests/beside/test_bill.py -k short --build build/debug", PROGRAMS),
    *rotating_share(3),
    computes("check", "utils/check"),
    computes("lint", "make -s --no-print-directory BUILD=debug lint-added", PROGRAMS, HOUR, CORES, writes="debug"),
])

OPERATOR = "tests/operating/run %d --count 6 --jobs 2 --all-actions --no-shrink --build build/debug"
DIFFERENTIAL = "TORC_DIFFERENTIAL=build/release/differential tests/differential/run --seed %d" % SEED
SIM_SEEDS = "TORC_SIM_SEEDS=%%d TORC_SIM_FIRST=%d %s" % (SEED, NO_PLANTS)

# All the other tests.
# The builds stand in the order in which other steps need them, and the longest steps of each kind stand first.
TEST_FULL = seeded(SEED, [
    BUILD_PROGRAMS,
    BUILD_NPM,
    Step("build-npm-applications", Kind.WAITS, 600, "deps/npm applications"),
    BUILD_PEERS,
    BUILD_RELEASE,
    BUILD_RELEASED,
    BUILD_LATEST_RELEASE,
    BUILD_SIXTH_RELEASE,
    BUILD_FOURTH_RELEASE,
    build("asan", "asan", "programs"),
    BUILD_UNITS,
    BUILD_SIMS,
    build("fuzz-sources", "fuzz", FUZZ_OBJECTS, tool="clang-22"),  # running the fuzzers takes a fifth build, so the soak does that
    BUILD_FOREIGN,
    build("kernels-arm64", "arm64", "build/arm64/tests/unit/kernels/kernels_test", ("build-foreign",), QEMU),
    computes("kernels-arm64", RUN_ON_ARM64 + " --only kernels_test build/arm64/tests/unit", ("build-kernels-arm64",), tool=QEMU),
    *ON_OLDEST_X86,
    waits("exchange-replication", "pytest-3 tests/interop/exchange/test_replication.py", RELEASE + PEERS, REDIS),
    waits("operator", OPERATOR % (12 * SEED), PROGRAMS, timeout_s=HOUR),
    waits("cold-operator", OPERATOR % (12 * SEED + 6), PROGRAMS, timeout_s=HOUR),
    waits("seeded-unit", "utils/run-cmocka build/debug/tests/unit", UNITS),
    waits("interop-cluster", "pytest-3 tests/interop/cluster", RELEASE + NPM),
    waits("interop-encrypted", "pytest-3 tests/interop/encrypted", RELEASE + NPM, REDIS),
    waits("interop-guided", "pytest-3 tests/interop/guided", RELEASE + NPM),
    waits("exchange", "pytest-3 tests/interop/exchange --ignore tests/interop/exchange/test_replication.py", RELEASE + PEERS, REDIS),
    busy("differential", "env " + DIFFERENTIAL, RELEASE),
    busy("cold-differential", "env TORC_TEST_ALL_COLD=1 " + DIFFERENTIAL, RELEASE),
    busy("cold-tcl", "tests/tcl/run --quiet --cold --seed %d" % SEED, RELEASE),
    busy("tcp-laws", OVER_TCP + "tests/laws/test_proxy.py -k 'one_server or late'", RELEASE),
    waits("tcp-transactions", OVER_TCP + "tests/transactions/test_faults.py -k die", RELEASE),
    busy("proxy-tcl-shards", "tests/proxy/tcl --shards 3", RELEASE),
    busy("instructions", "tests/bench/instructions", RELEASE),
    busy("proxy-asan", "pytest-3 tests/proxy/cases --build build/asan --engine epoll", ASAN, tool=REDIS),
    busy("memory-compaction-asan", "pytest-3 tests/memory/test_compaction.py --build build/asan", ASAN),
    *pytest_files(),
    tcl("asan", "epoll", "--seed %d" % SEED, 1200),
    simulation("sim-sentinel", SIM_SEEDS % 3, "build/debug/tests/sim/sentinel", SIMS),
    simulation("sim-failover", SIM_SEEDS % 1, "build/debug/tests/sim/failover", SIMS),
    simulation("sim-calls", "TORC_TEST_ONLY=a_crash_at_each_step_of_calls",
               "--only failover_test build/debug/tests/sim/failover", SIMS),
    simulation("sim-replication", SIM_SEEDS % 5, "build/debug/tests/sim/replication", SIMS),
    simulation("sim-disk", SIM_SEEDS % 3, "build/debug/tests/sim/disk", SIMS),
    simulation("sim-proxy", "TORC_SIM_FIRST=%d %s" % (SEED, NO_PLANTS), "build/debug/tests/sim/proxy", SIMS),
])

# The long runs, the tests of test tools, and second runs of tests with another build or server.
SOAK = [
    BUILD_RELEASE,
    BUILD_NPM,
    BUILD_PEERS,
    BUILD_RELEASED,
    BUILD_LATEST_RELEASE,
    BUILD_FOURTH_RELEASE,
    computes("build-first-release", "utils/build-released --first", timeout_s=HOUR, cores=CORES),
    computes("build-second-release", "utils/build-released --second", timeout_s=HOUR, cores=CORES),
    BUILD_PROGRAMS,
    build("asan", "asan", "unit-programs sim-programs programs"),
    BUILD_SIMS,
    alone("marked", "pytest-3 tests -m soak --ignore tests/laws --ignore tests/levels --ignore tests/matrix --ignore tests/package",
          RELEASE + PEERS + RELEASED + ("build-first-release", "build-second-release", "build-fourth-release", "build-latest-release"),
          3 * HOUR),
    *(replace(step, name="release-" + step.name, command=step.command.replace(WITH_DEBUG_BUILD, "-m 'not soak'"),
              needs=RELEASE + NPM + PEERS) for step in pytest_files()
      if PROGRAMS[0] in step.needs and not step.name.startswith(("matrix", "laws", "levels"))),
    alone("laws", "pytest-3 tests/laws -m soak --build build/debug", PROGRAMS, HOUR),
    build("planted", "debug", "build/debug/torc-server-planted", PROGRAMS),
    alone("matrix-planted", "pytest-3 tests/matrix/test_planted.py --build build/debug", ("build-planted",)),
    alone("old-system", "pytest-3 tests/package/test_old_system.py", (), HOUR),
    alone("levels", "pytest-3 tests/levels -m soak --build build/debug", PROGRAMS + ("build-second-release",)),
    alone("operator", "tests/operating/run --count 100 --jobs 4", RELEASE, 2 * HOUR),
    alone("bench-selftest", "tests/bench/selftest", RELEASE, writes="release"),
    alone("differential-selftest", "tests/differential/selftest", RELEASE, writes="release"),
    waits("commands-release", "tests/unit/commands/compare_with_redis.py --start build/release/torc-server", RELEASE, REDIS),
    waits("interop-proxy-redis", "pytest-3 tests/interop/test_plain.py --server redis-server", RELEASE + NPM, REDIS),
    waits("interop-guided-redis", "pytest-3 tests/interop/guided --server /usr/bin/redis-server", RELEASE + NPM, REDIS),
    waits("proxy-release", "pytest-3 tests/proxy/cases", RELEASE, REDIS),
    alone("proxy-tcl", "tests/proxy/tcl", RELEASE),
    busy("cold-proxy-tcl-shards", "tests/proxy/tcl --shards 3 --cold", RELEASE),
    busy("tcp-differential", OVER_TCP + "tests/differential/test_proxy.py -k warm", RELEASE + PEERS),
    alone("memory-large-writes-asan", "pytest-3 tests/memory/test_large_writes.py --build build/asan", ASAN),
    alone("compression-asan", "pytest-3 tests/compression --build build/asan", ASAN),
    alone("scaling", "env TORC_TEST_ROUNDS=25 pytest-3 tests/scaling/test_grow_and_shrink.py", RELEASE, HOUR),
    simulation("sim-asan", "", "build/asan/tests/sim", ASAN, 2),
    alone("unit-asan", "env TORC_TEST_ROUNDS=100 utils/run-cmocka --timeout 1800 build/asan/tests/unit", ASAN, HOUR),
    tcl("asan", "io_uring", timeout_s=HOUR),
    tcl("asan", "epoll", timeout_s=HOUR),
    tcl("release", "io_uring", timeout_s=HOUR),
    tcl("release", "epoll", timeout_s=HOUR),
    alone("cold-tcl-asan", "tests/tcl/run --quiet --cold --server build/asan/torc-server --engine epoll", ASAN, HOUR),
    alone("crash-always", "env TORC_TEST_ROUNDS=100 pytest-3 tests/crash -k always", RELEASE, HOUR),
    alone("crash-others", "env TORC_TEST_ROUNDS=20 pytest-3 tests/crash -k 'not always'", RELEASE, HOUR),
    alone("interop-sentinel", "env TORC_TEST_ROUNDS=4 pytest-3 tests/interop/test_sentinel.py --server redis-server", RELEASE,
          HOUR, REDIS),
    alone("failover", "env TORC_TEST_ROUNDS=34 pytest-3 tests/failover/test_failover.py", RELEASE, HOUR),
    alone("failover-cuts", "env TORC_TEST_ROUNDS=50 pytest-3 tests/failover/test_cuts.py", RELEASE, HOUR),
    alone("proxy-suite", "tests/proxy/suite", RELEASE, HOUR),
    alone("differential", "env TORC_TEST_ROUNDS=100 tests/differential/run", RELEASE, HOUR, writes="release"),
    alone("sim", "env TORC_SIM_SEEDS=1000 utils/run-cmocka --timeout 3000 --only sim_test build/asan/tests/sim", ASAN, HOUR),
    alone("sim-proxy", "env TORC_SIM_SEEDS=2000 utils/run-cmocka --timeout 3000 build/debug/tests/sim/proxy", SIMS, HOUR),
    alone("sim-replication", "env TORC_SIM_SEEDS=1700 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 "
          "--only replication_test build/debug/tests/sim", SIMS, HOUR),
    alone("sim-disk", "env TORC_SIM_SEEDS=1000 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 build/debug/tests/sim/disk", SIMS, HOUR),
    alone("sim-sentinel", "env TORC_SIM_SEEDS=10000 utils/run-cmocka --timeout 3500 build/debug/tests/sim/sentinel", SIMS, HOUR),
    alone("sim-failover", "env TORC_SIM_SEEDS=1500 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 "
          "--without once_test build/debug/tests/sim/failover", SIMS, HOUR),
    alone("sim-once", "env TORC_SIM_SEEDS=150 TORC_SIM_JOBS=2 utils/run-cmocka --timeout 3500 "
          "--only once_test build/debug/tests/sim/failover", SIMS, HOUR),
    simulation("sim-thousand-shards", "TORC_SIM_SHARDS='10 100 1000'", "--only scale_test build/debug/tests/sim", SIMS),
    BUILD_FOREIGN,
    build("arm64", "arm64", "programs unit-programs", ("build-foreign",), QEMU),
    alone("unit-arm64", RUN_ON_ARM64 + " build/arm64/tests/unit", ("build-arm64",), 2 * HOUR, QEMU),
    build("fuzz", "fuzz", "fuzz-programs", tool="clang-22"),
    alone("fuzz-same", "utils/run-fuzz --same build/fuzz", ("build-fuzz",), HOUR, "clang-22"),
    alone("fuzz", "utils/run-fuzz --seconds 900 build/fuzz", ("build-fuzz",), 3 * HOUR, "clang-22"),
]
