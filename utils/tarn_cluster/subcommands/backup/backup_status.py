"""Tells the servers when the last backup succeeded and when the next one is due, for their metrics.

Every reachable node stores both times (src/node/snapshot/saving_backup.h), so a failover does not lose them. The times
are by the servers' clocks.
"""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import List, Optional

from ...connection.link import NodeError, Word
from ...model.cluster import READERS, Cluster
from ...model.node import Node

SUCCESS_FIELD, SUCCESS_OPTION = "tarn_backup_last_success_time", "tarn-backup-success"
DUE_FIELD, DUE_OPTION = "tarn_backup_due_time", "tarn-backup-due"


class BackupStatus:
    """Reports one backup. With `alert_seconds` None, the due time stays as it is; with 0, it is cleared."""

    def __init__(self, cluster: Cluster, alert_seconds: Optional[int]) -> None:
        self._cluster = cluster
        self._alert_seconds = alert_seconds
        self._nodes = [node for node in cluster.nodes.values() if node.is_tarn and not node.problem]

    def report_start(self) -> None:
        """Sets a first due time, so that a schedule that never succeeds raises the alert too. Also updates the nodes
        that have missed the last report."""
        if self._alert_seconds is not None:
            due = self._latest(DUE_FIELD) or self._now() + self._alert_seconds
            self._send(SUCCESS_OPTION, self._latest(SUCCESS_FIELD), DUE_OPTION, due if self._alert_seconds else 0)

    def report_success(self) -> List[str]:
        """Returns a warning for each node that did not take the report."""
        now = self._now()
        due: List[Word] = [DUE_OPTION, now + self._alert_seconds] if self._alert_seconds else []
        return self._send(SUCCESS_OPTION, now, *due)

    def _latest(self, field: str) -> int:
        return max((node.number(field) for node in self._nodes), default=0)

    def _now(self) -> int:
        """Returns the median of the servers' clocks."""
        leads = sorted(node.clock_ahead_seconds[0] for node in self._nodes) or [0]
        return int(time.time() + leads[len(leads) // 2])

    def _send(self, *words: Word) -> List[str]:
        """Sends REPLCONF, which the login of a backup may run."""
        def send(node: Node) -> str:
            try:
                with closing(self._cluster.link(node)) as link:
                    link.ask("REPLCONF", *words)
            except NodeError as error:
                return f"Warning: the backup is missing from a node's metrics: {error}"
            return ""
        with ThreadPoolExecutor(READERS) as senders:
            return list(filter(None, senders.map(send, self._nodes)))
