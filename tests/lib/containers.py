"""What a container engine gives its containers, for tests that run them as plain processes on the machines of a Network."""
from .network import run


class Names:
    """A private /etc/hosts in place of the engine's DNS."""

    def __init__(self, sandbox):
        self.path = sandbox.folder / "hosts"
        for name, text in (("hosts", ""), ("nsswitch.conf", "hosts: files\n")):
            (sandbox.folder / name).write_text(text)
            run("mount", "--bind", sandbox.folder / name, "/etc/" + name)
            sandbox.on_close(run, "umount", "/etc/" + name)

    def publish(self, addresses):
        """`addresses` maps each name that resolves from now on to its address."""
        lines = ["%s %s\n" % (address, name) for name, address in addresses.items()]
        with open(self.path, "r+", encoding="ascii") as hosts:  # in place, and never empty
            hosts.write("".join(["127.0.0.1 localhost\n", *lines]).ljust(1000))
