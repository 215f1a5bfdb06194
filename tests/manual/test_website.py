"""The manual's website in headless Chromium, opened from its files as the package's copy is.

TORC_WEBSITE names a website that is already built. TORC_SCREENSHOTS names a folder that gets pictures of the pages."""
import os
import pathlib
import subprocess

import pytest

from lib import ROOT, wait_until
from lib.browser import NARROW, WIDE, Browser

SEARCHES = {
    "ZRANGE": "/zrange.html",
    "FT.SEARCH": "/ft.search.html",
    "maxmemory-policy": "/reference/server-options.html#row-maxmemory-policy",
    "ERR shard 'one' at 10.0.0.1:6379 did not reply within 5000 ms": "/operations/troubleshooting.html#row-err-shard",
}
# What a Redis user types, by the page that must be among the first three results.
USERS_WORDS = {
    "index": ["is it production ready", "maturity"],
    "changelog": ["release notes", "breaking changes"],
    "concepts": ["multi-threading", "is Torc multithreaded?", "sentinel vs cluster"],
    "promises": ["data loss", "can I lose data", "consistency", "ACID"],
    "getting-started/quick-start": ["getting started", "Windows"],
    "getting-started/try-your-application": ["drop-in replacement"],
    "guides/clients": ["connection string", "Jedis"],
    "guides/counters": ["rate limiting"],
    "guides/messages": ["keyspace notifications", "client-side caching"],
    "guides/proxy": ["sharding", "hash tags"],
    "guides/search": ["RediSearch", "vector database"],
    "operations/history": ["point-in-time recovery"],
    "operations/deployment": ["high availability"],
    "operations/disk": ["tiered storage", "Redis on Flash"],
    "operations/failures": ["split brain"],
    "operations/importing": ["migrate from Redis", "ElastiCache"],
    "operations/install": ["download", "ARM"],
    "operations/kubernetes": ["k8s", "helm"],
    "operations/memory": ["capacity planning", "eviction", "defragmentation"],
    "operations/monitoring": ["Grafana", "observability"],
    "operations/scaling": ["resharding", "add a node"],
    "operations/security": ["SSL", "encryption"],
    "operations/sites": ["multi-region", "active-active"],
    "operations/standby": ["disaster recovery"],
    "reference/differences": ["limitations", "unsupported commands"],
    "reference/known-problems": ["limitations", "bugs", "known issues"],
    "reference/performance": ["benchmarks", "Dragonfly"],
}


@pytest.fixture(name="website", scope="module")
def website_fixture(request, tmp_path_factory):
    if "TORC_WEBSITE" in os.environ:
        return pathlib.Path(os.environ["TORC_WEBSITE"]).resolve()
    pytest.importorskip("mkdocs", reason="run deps/install docs")
    folder = tmp_path_factory.mktemp("website")
    subprocess.run([ROOT / "utils/website/build", "--build", request.config.option.build, folder], check=True)
    return folder


def look(browser, website, name):
    """The page does not scroll sideways, has asked only for files of the website, and has logged no error."""
    for width in (NARROW, WIDE):
        browser.resize(width, 1000)
        assert browser.evaluate("document.documentElement.scrollWidth") <= width, name
        if "TORC_SCREENSHOTS" in os.environ:
            wait_until(lambda: browser.evaluate("!document.getAnimations().length"), "the page is at rest")
            browser.driver.save_screenshot("%s/%s-%d.png" % (os.environ["TORC_SCREENSHOTS"], name.replace("/", "-"), width))
    requests = browser.requests_of(website.as_uri())
    assert requests and [url for url in requests if not url.startswith((website.as_uri(), "data:"))] == []
    assert browser.driver.get_log("browser") == []


def test_search_finds_commands_options_and_errors(sandbox, website):
    browser = Browser(sandbox)
    browser.driver.get((website / "index.html").as_uri())
    for query, address in SEARCHES.items():
        browser.find("#search input").send_keys(query)
        wait_until(lambda: browser.text("#search [aria-busy=false] a"), "the results appear")
        look(browser, website, "search-" + query.split()[0])
        browser.find("#search a:nth-child(-n+3)[href*='%s']" % address).click()
        browser.wait_for(":target" if "#" in address else "h1", query.split()[0])
        look(browser, website, "found-" + query.split()[0])


def test_search_finds_a_users_words(sandbox, website):
    browser = Browser(sandbox)
    browser.driver.get((website / "index.html").as_uri())
    field, missed = browser.find("#search input"), {}
    field.send_keys("torc")
    wait_until(lambda: browser.text("#search [aria-busy=false] a"), "the index is loaded")
    for page, queries in USERS_WORDS.items():
        for query in queries:
            browser.driver.execute_script("arguments[0].value = arguments[1]; arguments[0].click()", field, query)  # typing is much slower
            found = browser.evaluate("[...document.querySelectorAll('#search a')].slice(0, 3).map(link => link.href.split('#')[0])")
            if (website / (page + ".html")).as_uri() not in found:
                missed[query] = found
    assert not missed


def test_old_addresses_redirect(sandbox, website):
    """The build itself checks the target of every redirect."""
    browser = Browser(sandbox)
    for old, new in {"getting-started/one-server.html": "getting-started/quick-start.html",
                     "reference/installation.html#other-distributions": "operations/install.html#other-distributions",
                     "reference/glossary.html#deployments": "concepts.html#glossary"}.items():
        browser.driver.get("%s/%s" % (website.as_uri(), old))
        wait_until(lambda: browser.text("h1"), "the new page appears")
        assert browser.driver.current_url == "%s/%s" % (website.as_uri(), new)


def test_pages_fit_a_phone_and_need_no_network(sandbox, website):
    """TORC_PAGES lists other pages to look at."""
    browser = Browser(sandbox)
    usual = "index guides/types tutorials/cache changelog operations/monitoring reference/performance commands/index source/redis.conf"
    for page in os.environ.get("TORC_PAGES", usual).split():
        browser.driver.get((website / (page + ".html")).as_uri())
        look(browser, website, page)
