"""Runs the applications of tests/applications/drain, for a test or a benchmark.

Each program is a producer: for the line "100 300" on its input, it enqueues the jobs 100 to 299. It then prints "added 300".
With the argument "work" it is a worker. A job appends its number to the file $DONE.

Workers are tuned for speed. With $REALISTIC they run as their library does by default, and each job takes a moment.
Celery puts $KEY_PREFIX before its keys."""
import subprocess
import sys

from . import javascript
from .sandbox import ROOT

FOLDER = ROOT / "tests/applications/drain"
WORKERS = 2
PROGRAMS = {"sidekiq": ["ruby", FOLDER / "sidekiq_drain.rb"], "celery": [sys.executable, FOLDER / "celery_drain.py"],
            "rq": [sys.executable, FOLDER / "rq_drain.py"], "laravel": ["php", FOLDER / "laravel_drain.php"],
            "bullmq": ["node", FOLDER / "bullmq_drain.js"], "bull": ["node", FOLDER / "bull_drain.js"],
            "sessions": ["node", FOLDER / "sessions_drain.js"]}
OTHER_WORKERS = {"sidekiq": ["sidekiq", "-r", FOLDER / "sidekiq_drain.rb", "-c", 4, "-q", "high", "-q", "low"], "sessions": None}


class Jobs:
    """One application on the server at `address`. Its producer starts at once."""

    def __init__(self, sandbox, name, address, **env):
        self.sandbox, self.name, self.count = sandbox, name, 0
        self.file = sandbox.folder / ("done-" + sandbox.unique_name("producer"))
        self.file.touch(exist_ok=False)
        self.env = {"REDIS_URL": f"redis://{address}/0", "DONE": str(self.file), "PYTHONDONTWRITEBYTECODE": "1",
                    "NODE_PATH": str(javascript.PACKAGES), **env}
        self.producer = sandbox.spawn("producer", *PROGRAMS[name], env=self.env, cwd=sandbox.folder, stdin=subprocess.PIPE, bufsize=0)

    def start_workers(self, count=WORKERS):
        command = OTHER_WORKERS.get(self.name, [*PROGRAMS[self.name], "work"])
        return [self.sandbox.spawn("worker", *command, env=self.env, cwd=self.sandbox.folder) for _ in range(count if command else 0)]

    def add(self, count):
        """Does not wait for the producer."""
        self.producer.popen.stdin.write(b"%d %d\n" % (self.count, self.count + count))
        self.count += count
