"""Decides which node copies which, so that the copies of a shard stand apart. Pure functions."""

from __future__ import annotations

from collections import Counter
from typing import List, Mapping, Sequence, Tuple

from ..model.node import Place


def shards_of(places: Sequence[Place], replicas: int) -> List[List[Place]]:
    """Shards of a new cluster, the primary first; each has `replicas` or more.

    Nodes are sorted by zone and host and then dealt to the shards in turns. So two nodes of a zone or of a
    host are in one shard only if it has more nodes than there are shards.
    """
    count = len(places) // (replicas + 1)
    order = {place: i for i, place in enumerate(places)}
    sizes = Counter(place.zone for place in places), Counter(place.host for place in places)
    dealt = sorted(places, key=lambda place: (-sizes[0][place.zone], place.zone,
                                              -sizes[1][place.host], place.host, order[place]))
    shards = [dealt[i::count] for i in range(count)]
    zones: Counter[str] = Counter()
    hosts: Counter[str] = Counter()
    for shard in shards:
        # Primaries stand apart, too; otherwise in the order in which they were named.
        shard.sort(key=lambda place: (zones[place.zone], hosts[place.host], order[place]))
        zones[shard[0].zone] += 1
        hosts[shard[0].host] += 1
    return sorted(shards, key=lambda shard: order[shard[0]])


def with_standby(shards: Sequence[Sequence[Place]], standby: Sequence[Place]) -> List[List[Place]]:
    """Deals the standby nodes to the shards of a new cluster, so that nodes of one zone or host go to different shards."""
    dealt = sorted(standby, key=lambda place: (place.zone, place.host))
    return [[*shard, *dealt[i::len(shards)]] for i, shard in enumerate(shards)]


def neediest_shard(place: Place, shards: Mapping[str, Sequence[Place]]) -> str:
    """The shard, by its primary's ID, that gains most by a copy at that place: one with few copies, and none
    in this zone or on this host. Only copies in the same site count."""
    def gain(primary: str) -> Tuple[int, bool, bool, str]:
        members = [member for member in shards[primary] if member.is_standby == place.is_standby]
        return (len(members), any(member.host == place.host for member in members),
                any(member.zone == place.zone for member in members), primary)
    return min(shards, key=gain)


def closeness(members: Sequence[Place], quorum: int = 1) -> int:
    """0 if a shard goes on without any single zone or host. A zone weighs more than a host. Nodes that name no
    zone have their host as one."""
    zones = Counter(member.zone or member.host for member in members)
    hosts = Counter(member.host for member in members)
    return 4 * _would_stop(len(members), max(zones.values()), quorum) \
        + _would_stop(len(members), max(hosts.values()), quorum)


def _would_stop(copies: int, lost: int, quorum: int) -> bool:
    """As src/core/cluster/member/safety/shard_safety.c has it: behind a write quorum more than one copy must be left."""
    needed = max(quorum, copies - quorum + 1) if 1 < quorum <= copies else quorum
    return copies > 1 and (lost == copies or copies > needed > copies - lost)


def spare_moves(shards: Sequence[Sequence[Place]], quorums: Sequence[int],
                idle: Sequence[Place] = ()) -> List[Tuple[Place, int]]:
    """New replicas for the shards that have none, each with the index of its new shard. Idle nodes go first, then
    replicas of shards that keep two copies and their quorum. A replica without which its shard would stop with
    one zone or host goes last."""
    now = [list(shard) for shard in shards]
    free = list(idle)
    moves: List[Tuple[Place, int]] = []
    # There may be too few for all: shards whose new copy would stand apart get one first.
    for must_be_apart in (True, False):
        for i, shard in enumerate(now):
            offers = _spares(now, quorums, free) if len(shard) == 1 else []
            if not offers:
                continue
            prices = [(harm, closeness([*shard, place]), -len(giver)) for harm, place, giver in offers]
            price = min(prices)
            if not must_be_apart or price[:2] == (0, 0):
                _, place, giver = offers[prices.index(price)]
                giver.remove(place)
                shard.append(place)
                moves.append((place, i))
    return moves


def _spares(shards: Sequence[List[Place]], quorums: Sequence[int],
            idle: List[Place]) -> List[Tuple[int, Place, List[Place]]]:
    """Nodes that can be spared: how much closer the other copies stand without one, its place, and its list."""
    return [(0, place, idle) for place in idle] or [
        (max(closeness([other for other in shard if other != place], quorum) - closeness(shard, quorum), 0),
         place, shard)
        for shard, quorum in zip(shards, quorums) if len(shard) > max(2, quorum) for place in reversed(shard[1:])]


def moves_apart(shards: Sequence[Sequence[Place]], quorums: Sequence[int]) -> List[Tuple[Place, int]]:
    """Replicas that are to move, each with the place of its new shard in the list, so that fewer shards would stop
    with one zone or host. The first of a shard is its primary and stays. A shard gives one away only if it keeps
    two copies and its quorum, or gets another one for it."""
    now = [list(shard) for shard in shards]
    moves: List[Tuple[Place, int]] = []
    for i, shard in enumerate(now):
        found = _best_move(now, quorums, i) if closeness(shard, quorums[i]) else []
        for place, target in found:
            source = next(members for members in now if place in members)
            source.remove(place)
            now[target].append(place)
        moves += found
    return moves


def _best_move(shards: Sequence[Sequence[Place]], quorums: Sequence[int], i: int) -> List[Tuple[Place, int]]:
    """Brings a replica of another shard here, or exchanges two, if both shards together gain by it."""
    best: Tuple[int, int, List[Tuple[Place, int]]] = (0, 0, [])
    here = shards[i]
    for j, there in enumerate(shards):
        before = closeness(here, quorums[i]) + closeness(there, quorums[j])
        for comes in there[1:] if i != j else ():
            left = [member for member in there if member != comes]
            if len(left) >= max(2, quorums[j]):
                gain = before - closeness([*here, comes], quorums[i]) - closeness(left, quorums[j])
                best = max(best, (gain, 1, [(comes, i)]), key=lambda found: found[:2])
            for goes in here[1:]:
                stay = [member for member in here if member != goes]
                gain = before - closeness([*stay, comes], quorums[i]) - closeness([*left, goes], quorums[j])
                best = max(best, (gain, 0, [(goes, j), (comes, i)]), key=lambda found: found[:2])
    return best[2] if best[0] > 0 else []
