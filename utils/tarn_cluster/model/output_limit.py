"""Recognizes a client-output-buffer-limit that is so low that a server disconnects this tool.

Such a server closes the connection during a large reply. Small replies still arrive, so the limit can be read and removed.
"""

from __future__ import annotations

import re
from contextlib import closing

from ..connection.link import Access, Address, Link, NodeError
from ..connection.suggestion import suggest

OPTION = "client-output-buffer-limit"
USABLE_BYTES_MIN = 128 << 10        # the tool's replies from INFO and CONFIG GET fit into this
PROBE_SECONDS_MAX = 2.0


def low_limit_advice(address: Address, access: Access) -> str:
    """Describes the limit and the command that removes it. Returns an empty string if it is high enough, or unknown."""
    try:
        with closing(Link(address, access._replace(refuses_eviction=False), PROBE_SECONDS_MAX)) as link:
            found = re.search(rb"\bnormal (\d+)", b" ".join(link.ask("CONFIG", "GET", OPTION)))
            if not found or not 0 < int(found[1]) < USABLE_BYTES_MIN:
                return ""
            link.close()    # The server may close it after any reply.
            rows = link.ask_each([("CONFIG", "OVERRIDES")])[0]
    except NodeError:
        return ""
    text = f"{OPTION} allows a client only {int(found[1])} bytes, so larger replies can disconnect clients and this tool. "
    if isinstance(rows, list) and any(row[0] == OPTION.encode() for row in rows):
        return f"{text}To remove the cluster's override: {suggest(address, access, 'redis-cli', 'CONFIG', 'OVERRIDE', 'RESET', OPTION)}"
    return (f"{text}Correct it in each node's config file, and run for each node: "
            + suggest(address, access, "redis-cli", "CONFIG", "SET", OPTION, "normal 0 0 0"))
