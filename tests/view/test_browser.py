"""The live view in headless Chromium. TORC_SCREENSHOTS names a folder that gets pictures of it."""
import json
import os

from lib import Deployment, wait_until
from lib.browser import NARROW, TABLET, WIDE, Browser
from lib.releases import VERSION
from lib.scaling import CLUSTER_MODE, fill
from lib.view import HOSTILE_KEYS, add_view_port, make_big_and_hot


class ViewBrowser(Browser):
    def look(self, name):
        """Nothing may stick out at the side, on a desktop, a tablet or a phone, and the name of a shard stays on one line."""
        for width in (NARROW, TABLET, WIDE):
            self.resize(width, 600)
            assert self.evaluate("document.documentElement.scrollWidth") <= width
            assert self.evaluate("""[...document.querySelectorAll('#shards tr.first td:first-child:not(.server)')].every(cell => {
                const name = new Range();
                name.selectNode(cell.lastChild);
                return new Set([...name.getClientRects()].map(line => line.top)).size === 1;
            })""")
            if "TORC_SCREENSHOTS" in os.environ:
                self.resize(width, self.evaluate("document.documentElement.scrollHeight"))
                self.driver.save_screenshot("%s/%s-%d.png" % (os.environ["TORC_SCREENSHOTS"], name, width))

    def has_drawn(self, selector):
        """Whether the canvas has a pixel that is not grey, as its axes are. Chromium warns if one canvas is read twice."""
        return self.driver.execute_script("""
            const canvas = document.querySelector(arguments[0]);
            const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext('2d');
            copy.drawImage(canvas, 0, 0);
            const {data} = copy.getImageData(0, 0, canvas.width, canvas.height);
            return data.some((alpha, i) => i % 4 === 3 && alpha > 200 && Math.abs(data[i - 3] - data[i - 1]) > 60);""", selector)


def test_failover_and_migration_with_markup_in_key_names(sandbox):
    deployment = Deployment(sandbox, {"one": 2, "two": 2}, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    view = add_view_port(sandbox, deployment.sentinels[0])
    for node in deployment.servers + deployment.sentinels:
        node.options += ["--site", "europe-west"]
    deployment.start(replicate=False)
    browser = ViewBrowser(sandbox)
    client = deployment.proxy.client()
    fill(deployment, 4000, 1000)
    make_big_and_hot(client, HOSTILE_KEYS)
    deployment.order("config", "set", "slowlog-log-slower-than", 10000)
    client.eval("for i = 1, 3e7 do end --<b>bold</b>", 0)

    browser.driver.get(view.url)
    browser.wait_for("#status", "Nothing is wrong")
    browser.wait_for("#sites", "europe-west: 4 of 4 servers up", "lag 0.")
    browser.wait_for("#proxies", "127.0.0.1 (", ":%d) %s" % (deployment.proxy.port, VERSION))
    fake = deployment.sentinels[0].client(single_connection_client=True)
    wait_until(lambda: fake.client_setname("torc-proxy,id=1,name=<script>x</script>") and "(<script>x</script>)" in browser.text("#proxies"),
               "a proxy's name is shown as text", pause_s=0.2)
    browser.wait_for("#shards", "8,192 slots", "0 B", *(server.address for server in deployment.servers))
    browser.wait_for("#hot-keys", *HOSTILE_KEYS.values())
    browser.wait_for("#big-keys", *HOSTILE_KEYS.values())
    browser.wait_for("#slow-commands", "<b>bold</b>")
    for canvas in ("#requests canvas", "#latency canvas", "#memory canvas", "#slots"):
        wait_until(lambda c=canvas: client.exists("probe") and browser.has_drawn(c), canvas + " is drawn", pause_s=0.05)
    browser.look("healthy")

    deployment.order("move", "two", "0-4095", "--bandwidth", "100kb", "--no-wait")
    browser.wait_for("#migration", "from one to two", "limited to")
    old = deployment.primary("two")
    old.kill()
    new = deployment.wait_for_failover(old)
    browser.wait_for("#failovers", "from %s to %s" % (old.address, new.address))
    browser.wait_for("#shards", "primary " + new.address, "replica %s europe-west does not answer" % old.address)

    browser.find("#notices summary").click()

    def shows_the_words_of_check():
        findings = json.loads(deployment.ctl("--json", "check").output)["findings"]
        return findings and all(f["text"] in browser.text("#findings") and f["fix"] in browser.text("#findings") for f in findings)

    wait_until(shows_the_words_of_check, "the page has the problems of torc-ctl check")
    browser.find("#notices summary").click()
    browser.look("trouble")

    old.start()
    browser.wait_for("#shards", "4,096 slots", "12,288 slots")
    browser.wait_for("#migration", "The last one ended", "4,096 of 4,096 slots")
    browser.wait_for("#status", "Nothing is wrong")
    assert browser.evaluate("document.querySelectorAll('main img, main script, .code *').length") == 0
    assert browser.driver.title == "Torc: Nothing is wrong" and browser.driver.get_log("browser") == []
    assert all(url.startswith(view.url) for url in browser.evaluate("performance.getEntriesByType('resource').map(entry => entry.name)"))

    deployment.sentinels[0].stop()
    browser.wait_for("#offline", "does not answer")
    assert browser.text("#status") == "No connection"
    deployment.sentinels[0].start()
    browser.wait_for("#status", "Nothing is wrong")


def test_login_at_one_server(sandbox):
    server = sandbox.server("--user", "shop", "on", ">its password", "~cart:*", "+@all", password="secret", start=False)
    view = add_view_port(sandbox, server)
    make_big_and_hot(server.start().client(), ["cart:1", "salary:1"])
    browser = ViewBrowser(sandbox)
    browser.driver.get(view.url)
    browser.wait_for("#login", "Log in")
    browser.find("[name=user]").send_keys("shop")
    browser.find("[name=password]").send_keys("its\n")
    browser.wait_for("#login-error", "wrong")
    browser.look("login")
    browser.find("[name=password]").send_keys(" password\n")
    browser.wait_for("#big-keys", "cart:1")
    assert "salary" not in browser.text("body") and browser.evaluate("document.cookie") == ""
    browser.look("server")
    browser.driver.refresh()
    browser.wait_for("#account", "Log out")
    browser.find("#account").click()
    browser.wait_for("#login", "Log in")
    assert "cart:1" not in browser.driver.page_source


def test_search_indexes(sandbox):
    deployment = Deployment(sandbox, {"one": 1, "two": 1}, sentinels=1, use_ctl=True, tolerant=True, server_options=CLUSTER_MODE)
    view = add_view_port(sandbox, deployment.sentinels[0])
    c = deployment.start(replicate=False).proxy.connect()
    for name in ("products", "<b>bold</b>", "idx:" + "long" * 20):
        c.run("FT.CREATE", name, "SCHEMA", "price", "NUMERIC")
    for i in range(124):
        c.run("HSET", i, "price", i or "none")
    browser = ViewBrowser(sandbox)
    browser.driver.get(view.url)
    browser.wait_for("#indexes", "products", "<b>bold</b>", "123 documents")
    assert browser.evaluate("[...document.querySelectorAll('#indexes .number')].every(cell => cell.scrollWidth <= cell.clientWidth)")
    browser.look("indexes")


def test_the_column_for_disks_appears_with_the_first_one(sandbox):
    server = sandbox.server(start=False)
    view = add_view_port(sandbox, server)
    server.start()
    browser = ViewBrowser(sandbox)
    browser.driver.get(view.url)
    browser.wait_for("#shards", server.address)
    assert "disk" not in browser.evaluate("document.querySelector('#shards').textContent").lower()
    server.run("CONFIG", "SET", "maxdisk", "112mb")
    browser.wait_for("#shards", "0 B of 8")
    browser.look("disk")
