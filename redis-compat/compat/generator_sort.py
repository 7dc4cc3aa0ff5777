"""Random SORT commands, for lists, sets and sorted sets."""

from typing import List

from .generator_pieces import LIST_KEYS, SET_KEYS, SORTED_SET_KEYS, Makers, Pieces
from .server import reference_version

# With elements that are names of keys, or ends of them.
PATTERNS = [b"*", b"{tag}*", b"{tag}*->f1", b"{tag}*->7", b"missing*", b"*->"]


def sort(pieces: Pieces) -> List[bytes]:
    """A SORT or SORT_RO command after which both servers have the same data."""
    target = [[b"STORE", pieces.key_of(LIST_KEYS)]] if pieces.chance(0.4) else []
    order = [pieces.pick([b"ASC", b"DESC"])]
    limit = [b"LIMIT", pieces.number(-1, 5), pieces.number(-1, 10)]
    gets = [[b"GET", pieces.pick(PATTERNS + [b"#", b"#", b"abc"])] for _ in range(2)]
    if pieces.chance(0.5):
        by = [b"ALPHA"]
    elif pieces.chance(0.3):
        by = [b"BY", b"nosort"]
    else:
        # Texts that are equal may be stored in any order.
        by = [b"BY", pieces.pick(PATTERNS)] + ([] if target or pieces.chance(0.5) else [b"ALPHA"])
    name = b"SORT" if target or pieces.chance(0.7) else b"SORT_RO"
    key = pieces.key_of(LIST_KEYS + SET_KEYS + SORTED_SET_KEYS)
    args = [name, key] + pieces.options(order, limit, *gets) + pieces.options(by, *target, probability=0.8)
    if b"STORE" in map(bytes.upper, args) and reference_version() >= (8, 0) and b"nosort" not in args:
        # Redis 8 refuses an empty string as a number (numbers-of-sort), so only Tarn would store the result.
        return [name, key, b"ALPHA", *order, *limit, *target[0]]
    return args


MAKERS: Makers = {sort: 5}
