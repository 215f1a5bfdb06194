"""Each way in which clients stop being served raises a critical alert under a real Prometheus, and harmless events raise none.

A case names the alerts that must fire, with the labels of a plain host and of Kubernetes. If none of them is critical, the case is
harmless, and no critical alert may fire. The cases of one test share their Prometheus."""
import contextlib
import json
import os
import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from lib import ROOT, TIMEOUT_S, Certificates, Deployment, wait_until
from lib.disk_states import SMALL_DISK, damage_values, fail_writes, fill_beyond_memory, fill_unmovable, fill_until_refused
from lib.prometheus import NAMESPACES, Prometheus, alert_rules
from lib.scaling import CLUSTER_MODE
from lib.transactions import count, key_on, send_multi, wait_until_settled
from lib.wait import succeeds

pytestmark = pytest.mark.fixed_slots

DASHBOARD = ROOT / "utils/prometheus/torc-dashboard.json"
# What redis_exporter's Grafana dashboard and its monitoring mixin ask of a server.
EXPORTER_SERIES = """redis_up redis_uptime_in_seconds redis_connected_clients redis_blocked_clients redis_commands_total
    redis_commands_processed_total redis_commands_duration_seconds_total redis_db_keys redis_db_keys_expiring redis_evicted_keys_total
    redis_expired_keys_total redis_keyspace_hits_total redis_keyspace_misses_total redis_memory_max_bytes redis_memory_used_bytes
    redis_memory_used_rss_bytes redis_net_input_bytes_total redis_net_output_bytes_total redis_connected_slaves
    redis_total_system_memory_bytes redis_cluster_state redis_cluster_slots_fail redis_cluster_slots_pfail""".split()
CRITICAL = {name for name, rule in alert_rules().items() if rule["labels"]["severity"] == "critical"}
WITHOUT_SENTINELS, COMMON, RARE = [], [], []


def case(table, *alerts, check=""):
    """`check` is what `torc-ctl check` must say."""
    def add(function):
        function.alerts, function.check, function.pages = alerts, check, bool(CRITICAL & set(alerts))
        table.append(function)
        return function

    return add


def test_every_rule_has_a_case():
    assert {alert for function in WITHOUT_SENTINELS + COMMON + RARE for alert in function.alerts} == set(alert_rules())


def can_write(node, key="key", **options):
    return succeeds(node.client(socket_timeout=0.3, socket_connect_timeout=0.3, **options).set, key, 1)


def can_connect(node):
    return succeeds(node.client(socket_timeout=0.3).ping)


def fill_clients(node, limit):
    """Returns the connections. The first can undo the limit."""
    connections = [node.connect() for _ in range(limit)]
    for connection in connections:
        connection.run("PING")
    connections[0].run("CONFIG", "SET", "maxclients", limit)
    return connections


# --- Without sentinels. All cases run at once, each as a deployment of its own. ---
#
# A case yields its nodes, which are then started. Next it causes its event, and yields a client's request, which is repeated.

def server_and_proxy(sandbox, *proxy_options, **settings):
    server = sandbox.server(start=False, **settings)
    return server, sandbox.proxy("--shard", "one", server.address, "0-16383", "--threads", 1, *proxy_options, start=False)


def primary_and_replica(sandbox):
    primary = sandbox.server(start=False)
    return primary, sandbox.server("--replicaof", primary.host, primary.port, start=False)


@case(WITHOUT_SENTINELS, "TorcAllDown")
def the_only_server_vanishes(sandbox, prometheus):
    server = sandbox.server(start=False)
    yield [server]
    prometheus.delete_pod(server)
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcServerNotServing", "TorcProcessDown")
def one_of_two_unrelated_servers_hangs(sandbox, _):
    servers = [sandbox.server(start=False) for _ in range(2)]
    yield servers
    servers[0].pause()
    yield lambda: can_write(servers[0])


@case(WITHOUT_SENTINELS, "TorcNoPrimary", "TorcReplicationDown", "TorcNotReady")
def the_primary_of_a_replica_dies(sandbox, _):
    primary, replica = primary_and_replica(sandbox)
    yield [primary, replica]
    primary.kill()
    yield lambda: can_write(primary) or can_write(replica)


@case(WITHOUT_SENTINELS, "TorcReplicaLags")
def a_replica_hangs(sandbox, _):
    primary, replica = primary_and_replica(sandbox)
    yield [primary, replica]
    wait_until(lambda: primary.info("replication").get("slave0", {}).get("state") == "online", "the replica is online")
    replica.pause()
    yield lambda: can_write(primary)


@case(WITHOUT_SENTINELS, "TorcServerNotServing", "TorcWritesRefused", "TorcMemoryNearLimit")
def a_server_is_full(sandbox, _):
    server = sandbox.server(start=False)
    yield [server]
    server.run("CONFIG", "SET", "maxmemory", 1)
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS)
def a_full_cache_evicts(sandbox, _):
    server = sandbox.server("--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru", start=False)
    yield [server]
    server.run("DEBUG", "POPULATE", 200, "key", 50000)
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcPersistenceFails", "TorcServerNotServing", "TorcWritesRefused")
def a_disk_fails(sandbox, _):
    server = sandbox.server("--save", "3600 100000", start=False)
    yield [server]
    sandbox.on_close(server.kill)
    (server.folder / "dump.rdb").mkdir()
    server.client().bgsave()
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcDiskSpaceLow")
def the_files_will_outgrow_the_disk(sandbox, _):
    server = sandbox.server("--appendonly", "yes", start=False)
    yield [server]
    server.run("CONFIG", "SET", "auto-aof-rewrite-min-size", shutil.disk_usage(server.folder).total)
    yield lambda: can_write(server)


def can_add(server):
    return succeeds(server.client().set, os.urandom(8), os.urandom(100_000))


@case(WITHOUT_SENTINELS, "TorcDiskNearLimit", "TorcMemoryNearLimit", "TorcWritesRefused")
def values_reach_maxdisk(sandbox, _):
    server = sandbox.server(*SMALL_DISK, start=False)
    yield [server]
    fill_until_refused(server.client())
    yield lambda: all(can_add(server) for _ in range(20))


@case(WITHOUT_SENTINELS, "TorcDiskCannotFreeMemory")
def a_cache_fills_with_what_has_to_stay(sandbox, _):
    server = sandbox.server(*SMALL_DISK, "--maxmemory", "32mb", "--maxmemory-policy", "allkeys-lru", start=False)
    yield [server]
    fill_unmovable(server, 0.93)
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcDataOutgrowsLimits")
def a_replica_has_too_small_a_disk(sandbox, _):
    primary = sandbox.server(start=False)
    replica = sandbox.server(*SMALL_DISK, "--maxmemory-policy", "allkeys-lru", "--replicaof", primary.host, primary.port, start=False)
    yield [primary, replica]
    fill_beyond_memory(primary.client(), 30)
    yield lambda: can_write(primary)


@case(WITHOUT_SENTINELS, "TorcDiskHangs")
def no_sync_ends(sandbox, _):
    slow = sandbox.folder / "hangs"
    server = sandbox.server("--appendonly", "yes", "--io-engine", "epoll", start=False)
    server.env.update(LD_PRELOAD=sandbox.preload_library(ROOT / "tests/failover/slow_disk.c"), TORC_TEST_SLOW_DISK=str(slow),
                      TORC_TEST_SLOW_DISK_MS="3600000")
    yield [server]
    sandbox.on_close(server.kill)
    slow.touch()
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcDiskFails", "TorcWritesRefused")
def values_cannot_be_written(sandbox, _):
    server = sandbox.server(*SMALL_DISK, start=False)
    yield [server]
    fail_writes(server)
    fill_until_refused(server.client())
    yield lambda: all(can_add(server) for _ in range(20))


@case(WITHOUT_SENTINELS, "TorcKeysDamaged", "TorcDiskErrors")
def values_are_damaged(sandbox, prometheus):
    server = sandbox.server(*SMALL_DISK, start=False)
    yield [server]
    prometheus.wait_for('torc_disk_read_errors{deployment="values_are_damaged"} == 0')
    key = damage_values(server, fill_beyond_memory(server.client(), 12))
    yield lambda: succeeds(server.client().get, key)


@case(WITHOUT_SENTINELS, "TorcServerNotServing", "TorcWritesRefused")
def no_replica_confirms_writes(sandbox, _):
    server = sandbox.server("--min-replicas-ack-timeout", 20, start=False)
    yield [server]
    server.run("CONFIG", "SET", "min-replicas-ack", 1)
    yield lambda: can_write(server)


@case(WITHOUT_SENTINELS, "TorcConnectionsRefused", "TorcClientsNearLimit")
def a_proxy_is_at_maxclients(sandbox, _):
    server, proxy = server_and_proxy(sandbox)
    yield [server, proxy]
    connections = fill_clients(proxy, 2)
    yield lambda: connections and can_connect(proxy)


@case(WITHOUT_SENTINELS, "TorcProxyNotServing")
def a_proxy_has_an_old_password(sandbox, _):
    server, proxy = server_and_proxy(sandbox, "--server-password", "old", password="old")
    yield [server, proxy]
    server.password = "new"
    server.restart()
    yield lambda: can_write(proxy)


@case(WITHOUT_SENTINELS, "TorcProxyNotServing", "TorcProxyTimeouts")
def one_of_two_shards_hangs(sandbox, _):
    servers = [sandbox.server(start=False) for _ in range(2)]
    proxy = sandbox.proxy("--shard", "one", servers[0].address, "0-8191", "--shard", "two", servers[1].address, "8192-16383",
                          "--threads", 1, "--request-timeout", 200, "--health-check-failures", 1000, start=False)
    yield [*servers, proxy]
    servers[0].pause()
    yield lambda: can_write(proxy, "b")


@case(WITHOUT_SENTINELS, "TorcProcessDown")
def a_pool_leaves_out_a_dead_server(sandbox, _):
    servers = [sandbox.server(start=False) for _ in range(2)]
    proxy = sandbox.proxy("--pool", "a", servers[0].address, "--pool", "b", servers[1].address, "--threads", 1,
                          "--health-check-interval", 100, start=False)
    yield [*servers, proxy]
    servers[0].kill()
    yield lambda: can_write(proxy, "a") and can_write(proxy, "b")


def tries_old_password(node):
    return any(can_write(node, password="old") for _ in range(10))


@case(WITHOUT_SENTINELS, "TorcLoginsFail")
def the_application_has_an_old_password(sandbox, _):
    server, proxy = server_and_proxy(sandbox)
    proxy.password = "new"
    yield [server, proxy]
    yield lambda: tries_old_password(proxy)


@case(WITHOUT_SENTINELS, "TorcLoginsFail")
def the_application_has_no_password(sandbox, _):
    server = sandbox.server(password="new", start=False)
    yield [server]
    yield lambda: any(can_write(server, password=None) for _ in range(10))


@case(WITHOUT_SENTINELS)
def one_forgotten_client_has_an_old_password(sandbox, _):
    server = sandbox.server(password="new", start=False)
    yield [server]
    yield lambda: can_write(server) and not tries_old_password(server)


@case(WITHOUT_SENTINELS, "TorcCertificateExpires")
def a_certificate_has_two_days_left(sandbox, _):
    server = sandbox.server(tls=Certificates(sandbox.folder / "valid", "ec"), start=False)
    yield [server]
    client = server.client()
    yield lambda: succeeds(client.ping)


@case(WITHOUT_SENTINELS, "TorcCertificateExpired")
def the_certificate_of_a_proxy_expires(sandbox, _):
    tls, (server, proxy) = Certificates(sandbox.folder / "expired", "ec"), server_and_proxy(sandbox)
    proxy.tls = tls
    proxy.options += ["--server-tls", "no"]
    yield [server, proxy]
    proxy.run("CONFIG", "SET", "tls-cert-file", tls.issue_expired())
    yield lambda: can_write(proxy)


@case(WITHOUT_SENTINELS, "TorcBackupOverdue", "TorcBackupFails")
def backups_fail(sandbox, _):
    server = sandbox.server(start=False)
    yield [server]
    sandbox.spawn("scheduler", sandbox.program("torc-ctl"), "--server", server.address, "backup", sandbox.folder / "backups", "--every", 2,
                  "--command", "exit 3")
    yield None


@case(WITHOUT_SENTINELS, "TorcDeploymentsShareLabels")
def two_deployments_have_one_label(sandbox, _):
    """Their sentinels are not scraped."""
    servers = [sandbox.server(start=False) for _ in range(2)]
    yield servers
    for server in servers:
        sandbox.sentinel("--sentinel", "monitor", "shop", server.host, server.port, 1)
    yield lambda: can_write(servers[0])


@pytest.mark.parametrize("shortens", [True, pytest.param(False, marks=pytest.mark.soak)], ids=["shortened", "real durations"])
def test_processes_without_sentinels(sandbox, shortens):
    prometheus = Prometheus(sandbox)
    steps = {function: function(sandbox, prometheus) for function in WITHOUT_SENTINELS}
    for function, step in steps.items():
        nodes = next(step)
        prometheus.watch(nodes, function.__name__)
        for node in nodes:
            node.start()
    prometheus.start(shortens)
    prometheus.wait_for('absent(ALERTS{severity="critical"})')
    since_s, requests = time.time(), {function: next(step) for function, step in steps.items()}
    caused_s, wrong = time.time(), dict.fromkeys(requests)

    def repeat(function):
        """An alert on a rate needs steady requests, however slow those of the other cases are."""
        while function in wrong and not has_ended.wait(0.2):
            served[function] = bool(requests[function]())

    def is_as_expected():
        is_late = prometheus.has_evaluated_since(caused_s)
        for function in list(wrong):
            wrong[function] = prometheus.missing(function.alerts, since_s, 'deployment="%s"' % function.__name__)
            if requests[function] and served.get(function, function.pages) == function.pages:
                wrong[function].append("its client is served" if function.pages else "its client is not served")
            if is_late and not wrong[function]:
                del wrong[function]
        return not wrong

    served, has_ended = {}, threading.Event()
    with ThreadPoolExecutor(len(requests)) as pool, contextlib.ExitStack() as stack, contextlib.suppress(AssertionError):
        stack.callback(has_ended.set)
        clients = pool.map(repeat, filter(requests.get, requests))
        wait_until(is_as_expected, "all alerts fire", 3 * TIMEOUT_S if shortens else 1200, 0.2 if shortens else 2)
    list(clients)  # raises their errors
    assert wrong == {}
    for function, request in requests.items():
        if not function.pages:
            assert prometheus.pages_while_scraped(since_s, function.__name__) == set(), function.__name__
        elif request:
            assert not request(), function.__name__
    wait_until(lambda: prometheus.pages_while_scraped(since_s, "a_server_is_full"), "that query finds a page", pause_s=0.2)
    prometheus.wait_for('count(redis_up{deployment="one_of_two_unrelated_servers_hangs"} == 0) == 2')
    prometheus.assert_rules_are_healthy()


# --- Two shards with sentinels and a proxy. The cases run in turn. ---
#
# Machines 1 and 2 have a sentinel and a server of each shard, 3 has only a sentinel, and 4 the proxy. A case causes its event, yields,
# and undoes it. Killed processes are started again for it. The client writes a key of the shard "one" through the proxy.

@contextlib.contextmanager
def cut_off(machine, others):
    machine.drop_packets_to(others)
    yield
    machine.allow_packets_to(others)


@case(COMMON)
def nothing_happens(_):
    yield


@case(COMMON, "TorcNotReady", "TorcCheckFails")
def one_sentinel_is_cut_off(deployment):
    with cut_off(deployment.sentinels[2].machine, [sentinel.machine for sentinel in deployment.sentinels[:2]]):
        yield


@case(RARE, "TorcCheckFails")
def one_sentinel_is_cut_off_from_a_primary(deployment):
    with cut_off(deployment.sentinels[2].machine, [deployment.primary("one").machine]):
        yield


@case(RARE, "TorcNoFailover", "TorcProcessDown")
def a_replica_dies(deployment):
    deployment.replicas("one")[0].kill()
    yield


@case(RARE, "TorcFrequentFailovers")
def primaries_are_handed_over(deployment):
    for _ in range(3):
        epoch = deployment.epoch("one")
        deployment.hand_over("one")
        deployment.wait_until_healthy()
        deployment.prometheus.wait_for("count(torc_guard_epoch > %d) >= 4" % epoch)
    yield


@case(RARE, "TorcProcessDown")
def a_primary_dies_and_is_replaced(deployment):
    deployment.primary("one").kill()
    yield


@case(RARE, "TorcProcessDown")
def a_primary_hangs_and_is_replaced(deployment):
    with deployment.primary("one").paused():
        yield


@case(RARE)
def slots_move(deployment):
    for group in ("two", "one"):
        deployment.order("move", group, "0-99")
    yield


@case(COMMON, "TorcNotServing", check="has reached maxmemory")
def a_primary_is_full(deployment):
    deployment.primary("one").run("CONFIG", "SET", "maxmemory", 1)
    yield
    deployment.primary("one").run("CONFIG", "SET", "maxmemory", "1gb")


@case(RARE, "TorcNotServing", "TorcProxyNotServing", check="does not answer")
def a_shard_has_no_server(deployment):
    for server in [*deployment.replicas("one"), deployment.primary("one")]:
        server.kill()
    yield


@case(RARE, "TorcNotServing", check="takes no writes")
def too_few_replicas_are_left_for_acks(deployment):
    deployment.set_acks(1, "one")
    deployment.replicas("one")[0].kill()
    yield
    deployment.recover()
    deployment.set_acks(0, "one")


@case(RARE, "TorcNotServing", check="min-replicas-to-write")
def too_few_replicas_are_left_to_write(deployment):
    deployment.primary("one").run("CONFIG", "SET", "min-replicas-to-write", 2)
    yield
    deployment.primary("one").run("CONFIG", "SET", "min-replicas-to-write", 0)


@case(RARE, "TorcNotServing", check="has reached maxclients")
def a_primary_is_at_maxclients(deployment):
    primary = deployment.primary("one")
    connections = fill_clients(primary, 3)
    yield lambda: can_connect(primary)
    connections[0].run("CONFIG", "SET", "maxclients", 1000)


@case(RARE, "TorcNotServing", "TorcProxyNotServing", check="script that does not end")
def a_script_never_ends(deployment):
    primary = deployment.primary("one")
    connection = primary.connect()
    connection.send("EVAL", "while true do end", 0)
    yield
    primary.run("SCRIPT", "KILL")


@case(RARE, "TorcNotServing", check="holds all writes")
def writes_are_paused(deployment):
    deployment.primary("one").run("CLIENT", "PAUSE", 600000, "WRITE")
    yield
    deployment.primary("one").run("CLIENT", "UNPAUSE")


@case(RARE, "TorcNotServing", "TorcProxyNotServing", check="holds all commands")
def all_commands_are_paused(deployment):
    primary = deployment.primary("one")
    primary.run("CLIENT", "PAUSE", 600000, "ALL")
    yield
    primary.kill()


@case(RARE, "TorcTransactionStuck", "TorcNotServing", check="has locked keys")
def a_transaction_is_stuck(deployment):
    """The coordinator has committed, and its disk stands still."""
    coordinator, connection = deployment.primary("two"), deployment.proxy.connect()
    coordinator.run("DEBUG", "AOF-FLUSH-SLEEP", 600_000_000)
    send_multi(connection, [["SET", key_on(deployment, "one"), 1], ["SET", key_on(deployment, "two"), 1]])
    wait_until(lambda: count(coordinator, "transaction_commit_records"), "the transaction has committed")
    yield
    coordinator.run("DEBUG", "AOF-FLUSH-SLEEP", 0)
    wait_until_settled(deployment)


@case(RARE, "TorcProxyNotServing")
def the_proxy_is_cut_off_from_a_primary(deployment):
    with cut_off(deployment.proxy.machine, [deployment.primary("one").machine]):
        yield


@case(RARE, "TorcAllDown")
def the_proxy_dies(deployment):
    deployment.proxy.kill()
    yield


@case(RARE, "TorcSentinelsHaveNoMajority", "TorcProxyNotServing")
def a_primary_dies_while_the_sentinels_have_no_majority(deployment):
    for node in [*deployment.sentinels[:2], deployment.primary("one")]:
        node.kill()
    yield


@case(COMMON, "TorcAllDown")
def everything_is_down(deployment):
    for node in [*deployment.sentinels, *deployment.servers, deployment.proxy]:
        node.kill()
    yield


def start_deployment(sandbox, network):
    *machines, front = network.add_machines(4)
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, machines=machines,
                            server_options=[*CLUSTER_MODE, "--appendonly", "yes", "--maxmemory", "1gb", "--busy-reply-threshold", 100,
                                            "--enable-debug-command", "yes"],
                            proxy_options=["--protected-mode", "no", "--health-check-interval", 100])
    deployment.proxy.machine, deployment.prometheus = front, Prometheus(sandbox)
    deployment.prometheus.watch([*deployment.servers, *deployment.sentinels, deployment.proxy])
    deployment.start(replicate=False).prometheus.start()
    return deployment


def run_case(deployment, function):
    prometheus, key = deployment.prometheus, key_on(deployment, "one")
    for sentinel in deployment.sentinels:
        sentinel.run("SENTINEL", "DEBUG", "INFO-PERIOD", 500)
    prometheus.wait_for('absent(ALERTS{alertname!="TorcFrequentFailovers"}) and sum(torc_ready) == count(up)')
    since_s, steps = time.time(), function(deployment)
    request = next(steps) or (lambda: can_write(deployment.proxy, key))
    caused_s = time.time()
    with contextlib.suppress(AssertionError):
        wait_until(lambda: not prometheus.missing(function.alerts, since_s), "the alerts fire", pause_s=0.2)
    assert prometheus.missing(function.alerts, since_s) == [], function.__name__
    if function.pages:
        assert not request(), function.__name__
        assert not function.check or function.check in deployment.ctl("check").output
    else:
        wait_until(lambda: prometheus.has_evaluated_since(caused_s), "any rule could have fired", pause_s=0.2)
        wait_until(request, "the client is served although " + function.__name__)
        assert prometheus.pages(since_s) == set(), function.__name__
    prometheus.assert_rules_are_healthy()
    next(steps, None)
    deployment.recover()
    if not deployment.proxy.is_running():
        deployment.proxy.start()


def assert_dashboard_has_data(prometheus):
    """Each query has had a result at some time, for the one deployment that the variables select."""
    dashboard = json.loads(DASHBOARD.read_text())
    for variable in dashboard["templating"]["list"][1:]:
        series, label = variable["query"].removeprefix("label_values(").removesuffix(")").split(", ")
        assert label == variable["name"] and prometheus.query("last_over_time(%s[1h])" % series.replace("$namespace", "shop"))
    for namespace in NAMESPACES.values():
        for panel in dashboard["panels"]:
            for target in panel["targets"]:
                query = target["expr"].replace("$namespace", namespace).replace("$deployment", ".*").replace("$__rate_interval", "4s")
                found = prometheus.get("query_range", query=query, start=prometheus.started_s, end=time.time(), step=1)["result"]
                assert any(value != "NaN" for series in found for _, value in series["values"]), (panel["title"], query)
    keys = next(panel for panel in dashboard["panels"] if panel["title"] == "Keys")["targets"][0]["expr"]
    prometheus.wait_for(keys.replace("$namespace", "shop").replace("$deployment", "db") + " == 3")


def test_a_deployment_and_its_dashboard(sandbox, network):
    deployment = start_deployment(sandbox, network)
    for name in EXPORTER_SERIES:
        deployment.prometheus.wait_for('count(count by (instance) (last_over_time(%s{job="torc-server"}[1h]))) == 4' % name)
    deployment.proxy.client().set(key_on(deployment, "two"), 1)
    for function in COMMON:
        run_case(deployment, function)
    deployment.primary("one").run("CONFIG", "SET", "maxdisk", "32mb")
    for namespace in NAMESPACES.values():  # the offset covers the step of the dashboard's queries
        deployment.prometheus.wait_for('rate(torc_disk_read_bytes{namespace=~"%s"}[4s] offset 2s)' % namespace)
    assert_dashboard_has_data(deployment.prometheus)


@pytest.mark.soak
@pytest.mark.parametrize("pages", [False, True], ids=["harmless", "outages"])
def test_rarer_events_in_a_deployment(sandbox, network, pages):
    deployment = start_deployment(sandbox, network)
    for function in RARE:
        if function.pages == pages:
            run_case(deployment, function)
