"""A flush tells each client that tracks to drop its cache. The entry node omits the repeated notices of a
cross-shard flush, except for a client that has requests in flight."""

import re

from .arrangements import Arrangement

NOTICE = re.compile(rb">2\r\n\$10\r\ninvalidate\r\n_\r\n|"
                    rb"\*3\r\n\$7\r\nmessage\r\n\$20\r\n__redis__:invalidate\r\n[$*]-1\r\n")


class Repeats:
    """Counts the notices that may still reach one client of Tarn, beyond those that the reference has sent."""

    def __init__(self, arrangement: Arrangement) -> None:
        # Each shard sends one notice. The front's shard may send two: one directly, and one through a tunnel.
        self.per_flush = arrangement.shards if arrangement.shards > 1 else 0
        self.allowed = 0

    def note_flush(self) -> None:
        """The reference has sent a notice."""
        self.allowed += self.per_flush

    def take(self) -> bool:
        """Tarn has sent a notice that the reference has not. Returns whether an earlier flush explains that."""
        is_allowed = self.allowed > 0
        self.allowed -= is_allowed
        return is_allowed
