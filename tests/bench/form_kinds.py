"""The table of forms in which users run Torc and Redis. form_setups.py starts them."""

from typing import NamedTuple


class Form(NamedTuple):
    """With its targets at ordinary load, as shares of Redis's CPU."""
    title: str
    servers: int
    proxies: str  # on the "servers'" machines, on the "application's", or ""
    read_target: float = 0
    write_target: float = 0


FORMS = {"server": Form("One server", 1, "", 0.85, 1),
         "direct": Form("Failover, direct clients", 3, "", 0.9, 0.9),
         "address": Form("Failover, one address", 3, "servers'", 0.8, 0.8),
         "local": Form("Failover, a local proxy", 3, "application's")}
