"""The troubles that `check` reports.

Each kind has a test that causes it and follows the printed advice. tests/tarn_cluster/advice_coverage_test.py enforces that.
"""

from __future__ import annotations

import enum
from typing import NamedTuple


@enum.unique
class Trouble(str, enum.Enum):
    """The values appear in `status --json`, and must not change."""

    # Membership
    NO_CLUSTER = "no_cluster"
    WAITING_FOR_PEERS = "waiting_for_peers"
    FENCED = "fenced"
    NO_TOPOLOGY = "no_topology"
    NEW_ADDRESSES = "new_addresses"
    TWO_CLUSTERS = "two_clusters"
    NO_MAJORITY = "no_majority"
    # Slots
    SHARD_DOWN = "shard_down"
    NO_QUORUM = "no_quorum"
    UNOWNED_SLOTS = "unowned_slots"
    OWNERS_DIFFER = "owners_differ"
    MIGRATION_UNFINISHED = "migration_unfinished"
    MIGRATION_RETRIED = "migration_retried"
    WRITES_DISABLED = "writes_disabled"
    STRANDED_KEYS = "stranded_keys"
    # Nodes
    LOADING = "loading"
    NODE_UNREACHABLE = "node_unreachable"
    NODE_ISOLATED = "node_isolated"
    NODE_FAILED = "node_failed"
    NODE_CLONED = "node_cloned"
    NODE_EMPTIED = "node_emptied"
    REPLICA_DISCONNECTED = "replica_disconnected"
    CLOCKS_DIFFER = "clocks_differ"
    # Disk and memory
    SYNC_UNSAVED = "sync_unsaved"
    FILES_MISSING = "files_missing"
    DISK_FAILS = "disk_fails"
    DISK_HANGS = "disk_hangs"
    DISK_FULL = "disk_full"
    DISK_LOW = "disk_low"
    MEMORY_LOW = "memory_low"
    COLD_FAILS = "cold_fails"
    COLD_LOW = "cold_low"
    COLD_MISSING = "cold_missing"
    COMPRESSION_MISSING = "compression_missing"
    # Redundancy
    NO_REPLICA = "no_replica"
    QUORUM_NEEDS_ALL = "quorum_needs_all"
    NO_SUCCESSOR = "no_successor"
    COPIES_TOGETHER = "copies_together"
    FEW_VOTERS = "few_voters"
    VOTERS_TOGETHER = "voters_together"
    # Sites
    HOME_UNREACHABLE = "home_unreachable"
    STANDBY_UNREACHABLE = "standby_unreachable"
    SITE_NOT_FENCED = "site_not_fenced"
    SITE_AWAITS_CONTACT = "site_awaits_contact"
    SWITCHOVER_UNFINISHED = "switchover_unfinished"
    NO_STANDBY_COPY = "no_standby_copy"
    FEW_STANDBY_NODES = "few_standby_nodes"
    STANDBY_LAGGING = "standby_lagging"
    RESCUE_FAILS = "rescue_fails"
    # Configuration and the standalone port
    FILE_INVALID = "file_invalid"
    SETTING_DIFFERS = "setting_differs"
    UNREADABLE_SETTING_DIFFERS = "unreadable_setting_differs"
    REVOCATION_NOT_STORED = "revocation_not_stored"
    DELETION_LOST = "deletion_lost"
    OVERRIDE_KEEPS_LOGIN = "override_keeps_login"
    CANNOT_RECONNECT = "cannot_reconnect"
    PORT_MISSING = "port_missing"
    FORWARDING_REFUSED = "forwarding_refused"
    TRANSACTION_STUCK = "transaction_stuck"
    # Any other health warning. The text has its code.
    OTHER_WARNING = "other_warning"


class Finding(NamedTuple):
    """A problem that needs an operator, and the advice that fixes it."""

    kind: Trouble
    text: str
    command: str


def either(*remedies: str) -> str:
    """Joins alternative remedies. Each gets its own line, so that its command can be copied."""
    return "\n    ".join(remedies)
