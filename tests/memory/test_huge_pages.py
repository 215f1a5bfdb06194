"""Each program tells the kernel which memory may have huge pages. The setting `always` would give them to all the rest."""
import pathlib
import re

import pytest

SETTING = pathlib.Path("/sys/kernel/mm/transparent_hugepage/enabled")
HUGE_PAGE = 2 << 20

pytestmark = pytest.mark.skipif(not SETTING.exists() or "[never]" in SETTING.read_text(encoding="ascii"), reason="huge pages are off")


def advice(node):
    """For each anonymous mapping that could hold a huge page: "hg" for yes, "nh" for no, or else its line. Stacks are left out."""
    if "asan" in node.build:
        pytest.skip("a sanitizer has its own mappings")
    found, guard_end = set(), None
    mappings = pathlib.Path(f"/proc/{node.pid}/smaps").read_text(encoding="utf-8")
    for line, flags in re.findall(r"^(\w+-\w+ [^\n]*).*?^VmFlags:([^\n]*)", mappings, re.M | re.S):
        span, access, _, _, _, *name = line.split()
        start, end = (int(address, 16) for address in span.split("-"))
        if access == "rw-p" and not name and end - start >= HUGE_PAGE and start != guard_end:
            found |= {"hg", "nh"} & set(flags.split()) or {line}
        guard_end = end if access == "---p" else None
    return found


@pytest.mark.quick
def test_no_mapping_is_left_to_the_kernels_setting(sandbox):
    server = sandbox.server()
    proxy = sandbox.proxy("--shard", "one", server.address, "0-16383")
    proxy.client().set("large", bytes(5 << 20))
    server.run("SAVE")
    for node in server, proxy, sandbox.sentinel():
        assert advice(node) - {"hg"} == {"nh"}, node.name


def test_a_small_server_has_no_huge_page(sandbox):
    server = sandbox.server()
    server.run("DEBUG", "POPULATE", 20000, "key", 200)
    server.run("SAVE")
    assert advice(server) == {"nh"}
    mappings = pathlib.Path(f"/proc/{server.pid}/smaps").read_text(encoding="utf-8")
    found = re.findall(r"^AnonHugePages: +(\d+).*?^VmFlags:([^\n]*)", mappings, re.M | re.S)
    assert {size for size, flags in found if "nh" in flags} == {"0"}


def test_a_large_table_asks_for_huge_pages(sandbox):
    server = sandbox.server()
    server.run("DEBUG", "POPULATE", 400000)
    assert advice(server) == {"hg", "nh"}
