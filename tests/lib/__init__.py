"""The library for tests with real processes. tests/README.md shows how to use it.

It does not import pytest, so benchmarks can use it too."""
from .certificates import Certificates
from .counters import Counters
from .deployment import GROUP, Deployment
from .disks import Disks
from .events import Events
from .manual import Host, Operator, page_blocks, page_text
from .network import Network
from .peers import Peer, PeerMissing, find_peer
from .resp import Connection, ReplyError
from .sandbox import ROOT, Sandbox
from .sites import Sites
from .wait import LEASE_S, ROUNDS, TIMEOUT_S, succeeds, wait_until

__all__ = ["GROUP", "LEASE_S", "ROOT", "ROUNDS", "TIMEOUT_S", "Certificates", "Connection", "Counters", "Deployment", "Disks", "Events",
           "Host", "Network", "Operator", "Peer", "PeerMissing", "ReplyError", "Sandbox", "Sites", "find_peer", "page_blocks",
           "page_text", "succeeds", "wait_until"]
