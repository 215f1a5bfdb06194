"""After any two edits, the advice of `up` and `apply` leads to a deployment that matches the file. Neither waits for the other for good."""
import itertools

import pytest

from deployment.test_edits import new_address, new_password, new_ports, new_tls, option, setting
from deployment.test_ready import KEYS, is_ready
from lib.file_deployment import FileDeployment


def no_password(d):
    d.password = None
    del d.settings["password-file"]


def new_sentinel_user(d):
    path = d.sandbox.folder / "sentinel.acl"
    path.write_text(path.read_text() + "user watcher on >own +ping\n")


def new_proxy(d):
    del d.settings["machines"][1]["run"]


# `up` refuses the first kind until `apply` has run, and `apply` needs `up` for the second. Only those two kinds can form a circle.
BEFORE_UP = {"password": new_password, "no-password": no_password, "first-password": new_password}
AFTER_UP = {"shards": setting(shards=3), "replicas": setting(replicas=1), "sentinels": setting(sentinels=3), "proxy": new_proxy,
            "machine": lambda d: d.add_machine(), "fixed-option": option(databases=20), "sentinel-users": new_sentinel_user}
OTHERS = {"fewer-shards": setting(shards=1), "sizes": setting(memory="100mb", maxdisk="200mb"), "option": option(hz=20),
          "address": new_address, "ports": new_ports, "tls": new_tls}
EDITS = {**BEFORE_UP, **AFTER_UP, **OTHERS}


def cases():
    for first in BEFORE_UP:
        yield (first, *AFTER_UP)
    for pair in itertools.combinations(EDITS, 2):
        if pair[1] not in BEFORE_UP and pair != ("shards", "fewer-shards"):
            yield pytest.param(pair, marks=() if pair[0] == "no-password" and pair[1] in AFTER_UP else pytest.mark.soak)


def needs_full_stop(names):
    return "tls" in names or bool({"address", "ports"} & {*names} and BEFORE_UP.keys() & names)


def up_everywhere(d):
    runs = [machine.spawn("up", "--detach") for machine in d.machines]
    for run in runs:
        run.wait()
    return "".join(run.log() for run in runs)


@pytest.mark.parametrize("names", cases(), ids="+".join)
def test_the_advice_leads_to_the_file(sandbox, names):
    (sandbox.folder / "sentinel.acl").write_text("")
    hosts = [{"host": "127.0.0.2"}, {"host": "127.0.0.3", **({"run": ["server", "sentinel"]} if "proxy" in names else {})}]
    options = {"aclfile": str(sandbox.folder / "sentinel.acl")} if "sentinel-users" in names else {}
    d = FileDeployment(sandbox, 2, password=None if "first-password" in names else "old", shards=2, replicas=0, sentinels=1,
                       down_after_milliseconds=10000, sentinel_options=options)
    d.settings["machines"] = hosts
    d.write()
    d.up()
    d[0].client().mset(KEYS)
    for name in names:
        EDITS[name](d)
    d.write()
    said = ""
    for _ in range(4):
        said += up_everywhere(d)
        done = d[0].ctl("--yes", "apply", "--shrink", "--force", check=False)
        said += done.stdout
        if done.returncode == 0:
            break
        if needs_full_stop(names):
            assert "'torc-ctl down" in said, said
            for machine in d.machines:
                machine.ctl("--yes", "down")
        elif "run 'torc-ctl down'" in done.stdout:
            said += d[0].ctl("down", check=False).stdout
    else:
        pytest.fail(said)
    assert all(map(is_ready, d.up())), said
    assert d[0].client(**getattr(d, "tls_options", {})).mget(*KEYS) == list(KEYS.values())
