"""The process itself: how it starts, listens, takes a new configuration and hands over."""

import os
import shutil
import signal
import socket
import subprocess
import tempfile
import threading

import pytest
import redis

from proxy.checks import equal, refused
from proxy.world import PATIENCE_S, Process, free_ports, wait_until


def wait_until_ready(proxy):
    """A proxy ignores SIGUSR2 until all its threads listen, but answers PING as soon as one of them does."""
    wait_until(lambda: "Ready to accept connections" in proxy.said(), "all threads of the proxy listen")


def wait_for_successor(pid, old):
    """Returns the new process's id. Both processes accept for a moment, so asking again could give the old one."""
    seen = []
    wait_until(lambda: seen.append(pid()) or seen[-1] not in (None, old), "another process serves")
    return seen[-1]


@pytest.mark.quick
def test_a_map_is_loaded_again_without_dropping_anybody(world):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        path = os.path.join(folder, "proxy.conf")

        def write(slots, more=""):
            with open(path, "w") as f:
                f.write("port %d\nbind 127.0.0.1\nthreads 2\nio-engine %s\n" % (port, world.engine))
                for server, range_ in zip(world.servers, slots):
                    if range_:
                        f.write("shard %s 127.0.0.1:%d %s\n" % (server.name, server.port, range_))
                f.write(more)

        world.client().flushall()
        write(("0-16383", None, None))
        proxy = Process("reload-proxy", [world.proxy.command[0], path], port, folder)
        wait_until_ready(proxy)
        clients = [redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True) for _ in range(8)]
        stop, failures, rounds = threading.Event(), [], [0] * 8

        def work(number, r):
            try:
                while not stop.is_set():
                    p = r.pipeline(transaction=False)
                    for i in range(50):
                        p.echo("%d-%d" % (number, i))
                        p.set("reload:%d:%d" % (number, i), i)
                    equal(p.execute(), [x for i in range(50) for x in (b"%d-%d" % (number, i), True)])
                    rounds[number] += 1
            except Exception as e:
                failures.append(e)

        threads = [threading.Thread(target=work, args=(i, r)) for i, r in enumerate(clients)]
        for t in threads:
            t.start()
        try:
            watcher = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
            ps = redis.Redis(port=port, socket_timeout=PATIENCE_S).pubsub()
            ps.subscribe("reloaded")
            ps.get_message(timeout=PATIENCE_S)
            shards = lambda: watcher.info("shards")["proxy_shards"]
            for slots, more, count in ((("0-5000", "5001-10000", "10001-16383"), "timeout 77\n", 3),
                                       ((None, "0-8000", "8001-16383"), "", 2), (("0-16383", None, None), "", 1)):
                write(slots, more)
                before = list(rounds)
                proxy.process.send_signal(signal.SIGHUP)
                wait_until(lambda: shards() == count, "the map is loaded")
                wait_until(lambda: failures or all(n > b + 2 for n, b in zip(rounds, before)), "all go on")
                if more:
                    equal(watcher.config_get("timeout"), {"timeout": "77"})
            wait_until(lambda: watcher.publish("reloaded", "x") == 1, "the channel has its subscriber again")
            equal(ps.get_message(timeout=PATIENCE_S)["data"], b"x")
            with open(path, "a") as f:
                f.write("nonsense 1\n")
            proxy.process.send_signal(signal.SIGHUP)
            equal(shards(), 1)
        finally:
            stop.set()
            for t in threads:
                t.join()
            ps.close()
            proxy.end()
        if failures:
            raise failures[0]
        assert all(redis.Redis(port=s.port).dbsize() for s in world.servers)


@pytest.mark.quick
def test_a_second_proxy_does_not_share_the_port(world):
    second = subprocess.run(world.proxy.command, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
    equal(second.returncode, 1)
    assert b"Could not listen on 127.0.0.1:%d: Address already in use" % world.port in second.stdout, second.stdout
    ports = free_ports(3)  # nor that for metrics
    command = world.proxy.command + ["--metrics-port", str(ports[0]), "--port"]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        first = Process("first", command + [str(ports[1])], ports[1], folder)
        try:
            second = subprocess.run(command + [str(ports[2])], stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
        finally:
            first.end()
    equal(second.returncode, 1)
    assert b"Could not listen on 127.0.0.1:%d: Address already in use" % ports[0] in second.stdout, second.stdout


@pytest.mark.quick
def test_it_listens_where_a_name_says(world):
    command = world.proxy.command + ["--bind", "localhost", "--port"]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        for threads in "1", "2":
            port = free_ports(1)[0]
            Process("named-" + threads, command + [str(port), "--threads", threads], port, folder).end()
    nowhere = command + [str(port), "--bind", "name.invalid", "--threads", "1"]
    nowhere = subprocess.run(nowhere, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
    equal(nowhere.returncode, 1)
    assert b"Could not listen on name.invalid:%d: " % port in nowhere.stdout, nowhere.stdout
    assert b"Invalid argument" not in nowhere.stdout, nowhere.stdout


@pytest.mark.quick
def test_without_a_password_only_this_machine_is_served(world):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
        try:
            s.connect(("192.0.2.1", 9))  # sends nothing: it asks for the address that others see
        except OSError:
            return
        address = s.getsockname()[0]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        proxy = Process("open-proxy", world.proxy.command + ["--port", str(port), "--bind", "*"], port, folder)
        try:
            inside, outside = (redis.Redis(host=h, port=port, socket_timeout=PATIENCE_S) for h in ("127.0.0.1", address))
            with socket.create_connection((address, port), PATIENCE_S) as s:  # refused before anything is asked
                assert b"protected mode" in s.makefile("rb").read()
            inside.config_set("protected-mode", "no")
            equal(outside.ping(), True)
            inside.config_set("protected-mode", "yes")
            inside.config_set("requirepass", "secret")
            equal(redis.Redis(host=address, port=port, password="secret", socket_timeout=PATIENCE_S).ping(), True)
        finally:
            proxy.end()


@pytest.mark.quick
def test_few_descriptors_mean_few_clients(world):
    port = free_ports(1)[0]
    command = ["prlimit", "--nofile=300:300"] + world.proxy.command + ["--port", str(port)]
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        proxy = Process("narrow", command, port, folder)
        try:
            r = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
            equal(r.config_get("maxclients"), {"maxclients": "44"})
            refused("try with 44", r.config_set, "maxclients", 100)
            crowd = [socket.create_connection(("127.0.0.1", port)) for _ in range(310)]
            r.set("narrow", 1)  # there are still some for the servers
            for s in crowd:
                s.close()
        finally:
            proxy.end()


@pytest.mark.quick
def test_port_0_is_no_port(world):
    command = world.proxy.command + ["--port", "0"]
    refused = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
    equal(refused.returncode, 1)
    assert b"there is no port for clients: set port or tls-port" in refused.stderr, refused.stderr


@pytest.mark.quick
def test_what_protects_is_obeyed_or_refused(world):
    """Nobody believes in users, encryption or a command's absence that are not there."""
    for line in (["aclfile", "/etc/redis/users.acl"], ["user", "bob", "on", ">pw", "~*", "+@all"],
                 ["rename-command", "FLUSHALL", ""], ["loadmodule", "guard.so"], ["masterauth", "pw"], ["maxmemory-clients", "1g"]):
        end = subprocess.run([*world.proxy.command, "--" + line[0], *line[1:]], stdin=subprocess.DEVNULL, capture_output=True,
                             text=True, timeout=PATIENCE_S)
        equal(end.returncode, 1)
        assert line[0] in end.stderr, end.stderr


@pytest.mark.quick
def test_without_certificates_there_is_no_encryption(world):
    for line, why in ((["tls-port", "6380"], "No tls-cert-file configured!"),
                      (["server-tls", "yes", "--tls-ca-cert-file", "/no/ca.crt"], "Failed to configure CA certificate(s) of /no/ca.crt")):
        end = subprocess.run([*world.proxy.command, "--" + line[0], *line[1:]], stdin=subprocess.DEVNULL, capture_output=True,
                             text=True, timeout=PATIENCE_S)
        equal(end.returncode, 1)
        assert why in end.stderr, end.stderr


@pytest.mark.quick
def test_a_log_that_cannot_be_written_ends_the_start(world):
    command = world.proxy.command + ["--logfile", "/nonexistent/proxy.log"]
    silent = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE_S)
    equal(silent.returncode, 1)
    equal(silent.stderr, b"Fatal error, can't open the log file '/nonexistent/proxy.log': No such file or directory\n")


@pytest.mark.quick
def test_a_restart_hands_the_sockets_over(world):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port, metrics = free_ports(2)
        proxy = Process("restart-proxy", [world.proxy.command[0], "--port", str(port), "--bind", "127.0.0.1", "--threads", "2",
                                          "--io-engine", world.engine, "--metrics-port", str(metrics),
                                          "--shard", "a", "127.0.0.1:%d" % world.servers[0].port, "0-16383"], port, folder)
        wait_until_ready(proxy)
        pid = lambda: redis.Redis(port=port, socket_timeout=PATIENCE_S).info("server")["process_id"]
        old = redis.Redis(port=port, socket_timeout=PATIENCE_S, single_connection_client=True)
        stop, failures, connects = threading.Event(), [], [0]

        def connect():
            try:
                while not stop.is_set():
                    r = redis.Redis(port=port, socket_timeout=PATIENCE_S)
                    equal(r.echo("here"), b"here")
                    r.close()
                    connects[0] += 1
            except Exception as e:
                failures.append(e)

        threads = [threading.Thread(target=connect) for _ in range(4)]
        for t in threads:
            t.start()
        fresh = None
        try:
            first = pid()
            equal(first, proxy.process.pid)
            proxy.process.send_signal(signal.SIGUSR2)
            fresh = wait_for_successor(pid, first)
            wait_until(lambda: [pid() for _ in range(20)] == [fresh] * 20, "the old one accepts nobody")
            before = connects[0]
            wait_until(lambda: failures or connects[0] > before + 200, "clients go on connecting")
            equal(old.set("handed", "over"), True)
            equal(old.info("server")["process_id"], first)
            equal(proxy.process.poll(), None)
            old.connection.disconnect()
            equal(proxy.process.wait(PATIENCE_S), 0)
            equal(redis.Redis(port=port).get("handed"), b"over")
        finally:
            stop.set()
            for t in threads:
                t.join()
            if fresh:
                os.kill(fresh, signal.SIGTERM)
            if proxy.process.poll() is None:
                proxy.end()
        if failures:
            raise failures[0]

        def gone():
            try:
                redis.Redis(port=port).ping()
                return False
            except redis.ConnectionError:
                return True

        wait_until(gone, "the new one ends")


@pytest.mark.quick
def test_a_restart_follows_the_configuration(world):
    """Sockets go over where the new configuration listens there, too; one that is wrong changes nothing."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        first, second = free_ports(2)
        path = os.path.join(folder, "proxy.conf")

        def write(port, threads, more=""):
            with open(path, "w") as f:
                f.write("bind 127.0.0.1\nport %d\nthreads %d\nio-engine %s\nshard a 127.0.0.1:%d 0-16383\n%s" %
                        (port, threads, world.engine, world.servers[0].port, more))

        def pid(port):
            try:
                return redis.Redis(port=port, socket_timeout=PATIENCE_S).info("server")["process_id"]
            except redis.ConnectionError:
                return None

        write(first, 1)
        proxy = Process("configured-proxy", [world.proxy.command[0], path], first, folder)
        wait_until_ready(proxy)
        log = lambda: proxy.said()
        serving, port = proxy.process.pid, first
        try:
            write(first, 1, "thrads 2\n")
            os.kill(serving, signal.SIGUSR2)
            wait_until(lambda: "The restart failed" in log(), "it tells that the new process ended")
            equal(pid(first), serving)
            for port, threads in ((first, 2), (first, 1), (second, 1)):  # one more, one less, somewhere else
                write(port, threads)
                os.kill(serving, signal.SIGUSR2)
                serving = wait_for_successor(lambda: pid(port), serving)
                wait_until(lambda: [pid(port) for _ in range(20)] == [serving] * 20, "it serves alone")
            equal(pid(first), None)
        finally:
            for process in {serving, pid(port)} - {None, proxy.process.pid}:
                os.kill(process, signal.SIGTERM)
            if proxy.process.poll() is None:
                proxy.end()
        wait_until(lambda: pid(port) is None, "it ends")


@pytest.mark.quick
def test_a_restart_runs_the_program_that_lies_there_now(world):
    """An update puts another file in its place."""
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        program, port = os.path.join(folder, "torc-proxy"), free_ports(1)[0]
        shutil.copy(world.proxy.command[0], program)
        proxy = Process("updated-proxy", [program, *world.proxy.command[1:], "--port", str(port)], port, folder)
        pid = lambda: proxy.client().info("server")["process_id"]
        shutil.copy(program, program + ".new")
        os.rename(program + ".new", program)
        wait_until_ready(proxy)
        proxy.process.send_signal(signal.SIGUSR2)
        try:
            wait_until(lambda: pid() != proxy.process.pid, "another process serves")
            equal(proxy.process.wait(PATIENCE_S), 0)  # until it exits, the old process may answer too
            equal(os.readlink("/proc/%d/exe" % pid()), program)
            assert "Received SIGQUIT" in proxy.said()
        finally:
            os.kill(pid(), signal.SIGTERM)
            wait_until(lambda: not is_served(port), "it ends")


def is_served(port):
    try:
        socket.create_connection(("127.0.0.1", port)).close()
        return True
    except (ConnectionRefusedError, ConnectionResetError):  # reset: the listener closed during the handshake
        return False


@pytest.mark.quick
def test_process_1_stays_and_another_one_serves(world):
    """In a container all ends with process 1. Where no process namespace can be made there is nothing to see."""
    inside = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if subprocess.run([*inside, "true"], stderr=subprocess.DEVNULL, check=False).returncode:
        return
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        path, port = os.path.join(folder, "proxy.conf"), free_ports(1)[0]

        def write(maxclients):
            with open(path, "w") as f:
                f.write("port %d\nbind 127.0.0.1\nmaxclients %d\nshard a 127.0.0.1:%d 0-16383\n" %
                        (port, maxclients, world.servers[0].port))

        write(100)
        container = Process("container", [*inside, world.proxy.command[0], path], port, folder)
        wait_until_ready(container)
        try:
            with open("/proc/%d/task/%d/children" % (container.process.pid, container.process.pid)) as f:
                first = int(f.read())
            seen = lambda: container.client().config_get("maxclients")["maxclients"]
            for maxclients in 200, 300:  # the second time process 1 passes it on
                equal(container.client().info("server")["process_id"] == 1, maxclients == 200)
                write(maxclients)
                os.kill(first, signal.SIGUSR2)
                wait_until(lambda: [seen() for _ in range(20)] == [str(maxclients)] * 20, "the new one serves alone")
                equal(container.process.poll(), None)
            os.kill(first, signal.SIGTERM)
            equal(container.process.wait(PATIENCE_S), 0)
            equal(is_served(port), False)
        finally:
            if container.process.poll() is None:
                container.process.kill()
                container.process.wait()


@pytest.mark.quick
def test_systemd_is_told_who_serves(world):
    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder, \
         socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(os.path.join(folder, "notify"))
        notify.settimeout(PATIENCE_S)
        told = []

        def hears(word):
            while word not in told:
                told.extend(notify.recv(1000).decode().split("\n"))

        port = free_ports(1)[0]
        proxy = Process("service", ["env", "NOTIFY_SOCKET=" + notify.getsockname(), *world.proxy.command, "--port", str(port)],
                        port, folder)
        hears("READY=1")
        told.clear()
        proxy.process.send_signal(signal.SIGUSR2)
        pid = lambda: proxy.client().info("server")["process_id"]
        seen = []  # for a moment, both processes accept connections
        wait_until(lambda: seen.append(pid()) or seen[-1] != proxy.process.pid, "another process serves")
        fresh = seen[-1]
        try:
            hears("MAINPID=%d" % fresh)
            equal(proxy.process.wait(PATIENCE_S), 0)
            assert "STOPPING=1" not in told, told
        finally:
            os.kill(fresh, signal.SIGTERM)
        hears("STOPPING=1")


@pytest.mark.parametrize("supervisor", ["systemd", "container"])
def test_a_former_process_does_not_hide_the_crash_of_its_successor(world, supervisor):
    inside = ["unshare", "--pid", "--fork", "--kill-child"]
    if supervisor == "container" and subprocess.run([*inside, "true"], stderr=subprocess.DEVNULL, check=False).returncode:
        pytest.skip("there are no namespaces of process ids")

    def children(pid):
        with open("/proc/%d/task/%d/children" % (pid, pid)) as f:
            return [int(word) for word in f.read().split()]

    with tempfile.TemporaryDirectory(prefix="torc-proxy-test.") as folder:
        port = free_ports(1)[0]
        prefix = inside if supervisor == "container" else ["env", "NOTIFY_SOCKET=" + os.path.join(folder, "notify")]
        proxy = Process("service", [*prefix, *world.proxy.command, "--port", str(port)], port, folder)
        try:
            wait_until_ready(proxy)
            former = children(proxy.process.pid)[0] if supervisor == "container" else proxy.process.pid
            with socket.create_connection(("127.0.0.1", port)) as client:
                client.sendall(b"PING\r\n")
                equal(client.recv(100), b"+PONG\r\n")
                os.kill(former, signal.SIGUSR2)
                wait_until(lambda: "no more clients are accepted" in proxy.said(), "the successor has taken over")
                os.kill(children(former)[0], signal.SIGKILL)
                equal(proxy.process.wait(PATIENCE_S), 128 + signal.SIGKILL if supervisor == "container" else 0)
        finally:
            proxy.process.kill()
            proxy.process.wait()
