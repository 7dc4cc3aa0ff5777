"""Applies the capacity rule to planned steps: slot migrations, new replicas, failovers and changes of options.

A step that exceeds a node's capacity is announced with its size. It also needs --force if the estimate is certain and the
rule calls it harmful. For noeviction and for disks, that holds only for a slot migration, which would otherwise fail halfway.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Callable, Dict, Iterable, Iterator, List, Mapping, NamedTuple, Optional, Sequence, Tuple

from ..connection.link import NodeError
from ..model.capacity import (Capacity, Fit, Policy, Verdict, capacity_arrival_bytes, capacity_consequence, capacity_judge,
                              capacity_judge_copy, capacity_lacks_disk, capacity_loss_bytes, capacity_of, excess_over, info_with,
                              is_evicting, is_smaller, missing_bytes, stored_bytes, without_data)
from ..model.cluster import Cluster, local_nodes
from ..model.effort import size_text
from ..model.memory_patterns import read_savable_bytes
from ..model.node import Node, named
from ..model.slots import ANCHOR, Move
from ..model.writability import memory_shortage

CAPACITY_OPTIONS = ("maxmemory", "value-compression", "cold-size-max")
SAVABLE_MARGIN = 1.25       # MEMORY PATTERNS estimates the saving from a sample


class Shortage(NamedTuple):
    """A node lacks memory or disk space for a step."""

    node: Node
    text: str
    needs_force: bool = False
    is_of_disk: bool = False


class Arrival(NamedTuple):
    """Data that a shard receives from another one."""

    source: Node
    size_bytes: int     # in the source's memory and tiered storage
    source_bytes: int   # of all data of the source
    is_exact: bool = False


def announce(shortages: Sequence[Shortage], say: Callable[[str], None], is_forced: bool = True, remedy: str = "",
             outcome: str = "nothing was changed") -> None:
    """Prints the shortages. Raises NodeError with the remedy if one of them needs --force. Forcing data onto a node that
    cannot evict would stop its writes, so that is never recommended."""
    for shortage in shortages:
        say(f"Warning: {shortage.text}.")
    nodes = [shortage.node for shortage in shortages if shortage.needs_force and not shortage.is_of_disk]
    disks = [shortage.node for shortage in shortages if shortage.needs_force and shortage.is_of_disk]
    if disks and not is_forced:
        raise NodeError(f"the data does not fit on the disk of {named(node.address for node in disks)}, so {outcome}. "
                        "Free up disk space there, or delete keys first.")
    if nodes and not is_forced:
        evicts = all(capacity_of(node).policy != Policy.REJECTS for node in nodes)
        raise NodeError(f"the data does not fit in the memory of {named(node.address for node in nodes)}, so {outcome}. {remedy}"
                        + ("\nTo accept the loss of keys with a TTL, use --force." if evicts else ""))


def memory_remedy(cluster: Cluster) -> str:
    """Returns the advice for data that does not fit on its target."""
    return "Delete keys first, or raise the limit: " + cluster.suggest("config", "set", "maxmemory", "SIZE")


# ---- one node ----

def _data_bytes(node: Node) -> int:
    """Estimates the size of the node's keys and values, in memory and tiered storage. The result is a few MiB too high."""
    buffers = node.number("mem_not_counted_for_evict") if node.is_tarn else 0
    return excess_over(node.number("used_memory_dataset"), buffers) + node.number("tarn_cold_bytes")


def _owned_slots(node: Node) -> List[int]:
    """Returns the slots that the node owns now. In a plan, `slots` already includes the migrations in progress."""
    return [slot for slot, owner in enumerate(node.owners) if owner == node.id]


def _owned_bytes(cluster: Cluster, node: Node) -> Optional[int]:
    """Returns the exact size of the data in a primary's slots, or None if it has not reported that."""
    slots = _owned_slots(node)
    return sum(cluster.bytes[slot] for slot in slots) if node.is_tarn and cluster.bytes.keys() >= set(slots) else None


def _is_weaker(node: Capacity, primary: Capacity) -> bool:
    """Whether a node lacks memory, compression or tiered storage that the primary uses. A full cache is at its limit on
    every node, so only a weaker replica is undersized."""
    return (is_smaller(node, primary) or primary.saved_bytes > 0 and not node.compresses
            or primary.cold_bytes > node.cold_bytes + node.cold_free_bytes)


def _amount_text(capacity: Capacity, excess_bytes: int) -> str:
    text = (f"it needs about {size_text(capacity.limit_bytes + excess_bytes)}, which is {size_text(excess_bytes)} more than "
            f"its maxmemory of {size_text(capacity.limit_bytes)}")
    return text + (f", and {size_text(capacity.cold_free_bytes)} of its tiered storage is free" if capacity.cold_free_bytes else "")


def _savable_bytes(cluster: Cluster, node: Node, arrivals: Sequence[Arrival]) -> Optional[int]:
    """Returns the most that compression can save of the node's data and the arriving data, or None if that is unknown.
    The estimate does not cover values in tiered storage."""
    if any(arrival.source.number("tarn_cold_bytes") for arrival in arrivals):
        return None
    total = 0.0
    for holder, share in ((node, 1.0), *((part.source, part.size_bytes / max(part.source_bytes, 1)) for part in arrivals)):
        savable = read_savable_bytes(cluster, holder) if holder.keys else 0
        if savable is None:
            return None
        total += savable * min(share, 1.0)
    return int(total * SAVABLE_MARGIN)


def _judge_memory(cluster: Cluster, node: Node, capacity: Capacity, added_bytes: int, arrivals: Sequence[Arrival]) -> Verdict:
    """Like capacity_judge(), but also recognizes data that compression cannot make fit. A node with enough free tiered storage
    exceeds its limit only briefly."""
    verdict = capacity_judge(capacity, added_bytes)
    if verdict.fit == Fit.EXCEEDED and verdict.excess_bytes <= capacity.cold_free_bytes:
        return Verdict(Fit.UNCERTAIN, verdict.excess_bytes)
    plain = replace(capacity, compresses=False)
    if verdict.fit == Fit.UNCERTAIN and capacity_judge(plain, added_bytes).fit == Fit.EXCEEDED:
        savable = _savable_bytes(cluster, node, arrivals)
        if savable is not None and (best := capacity_judge(plain, excess_over(added_bytes, savable))).fit == Fit.EXCEEDED:
            return best
    return verdict


def _of_memory(node: Node, capacity: Capacity, verdict: Verdict, is_exact: bool, as_replica: bool = False) -> List[Shortage]:
    """Describes a verdict. Replicas ignore maxmemory, so their shortage has no effect until a failover."""
    if verdict.fit == Fit.FITS:
        return []
    is_certain = is_exact and node.is_tarn and verdict.fit == Fit.EXCEEDED
    means = ["compress well"] * capacity.compresses + ["can move to tiered storage"] * (capacity.cold_free_bytes > 0)
    subject = f"after a failover, the replica {node.address}" if as_replica else str(node.address)
    text = (f"{subject} {'would' if is_certain else 'may'} {capacity_consequence(capacity)}"
            + (f" unless its values {' or '.join(means)}" if means and verdict.fit == Fit.UNCERTAIN else "")
            + f": {_amount_text(capacity, verdict.excess_bytes)}")
    return [Shortage(node, text, is_certain and verdict.is_harmful and not as_replica)]


def _of_machine(node: Node, capacity: Capacity, added_bytes: int, written_bytes: int,
                is_exact: bool = False) -> Iterator[Shortage]:
    """Yields the shortages of disk space, and of memory in the cgroup of a node without maxmemory. An exact size needs --force
    if it exceeds even the space that the node can free by shortening its undo window."""
    cgroup = replace(capacity, limit_bytes=0 if capacity.limit_bytes else node.number("tarn_memory_limit"))
    if capacity_judge(cgroup, added_bytes).fit != Fit.FITS:
        yield Shortage(node, f"the kernel may kill {node.address}: it needs about {size_text(cgroup.used_bytes + added_bytes)}, "
                             f"has no maxmemory, and its cgroup allows {size_text(cgroup.limit_bytes)}")
    if capacity_lacks_disk(capacity, written_bytes):
        yield Shortage(node, f"{node.address} may run out of disk space: it receives about {size_text(written_bytes)}, and "
                             f"{size_text(capacity.free_disk_bytes)} is free",
                       is_exact and capacity_lacks_disk(capacity, written_bytes - node.number("tarn_undo_disk_bytes")), True)


def _only_evictions_need_force(shortages: Iterable[Shortage]) -> List[Shortage]:
    return [shortage._replace(needs_force=shortage.needs_force and capacity_of(shortage.node).policy != Policy.REJECTS)
            for shortage in shortages]


def _replicas_of(cluster: Cluster, primary: Node) -> List[Node]:
    return [node for node in cluster.nodes.values() if node.primary_id == primary.id and not node.failed]


# ---- slot migrations ----

def arrivals_of(cluster: Cluster, moves: Iterable[Move], sizes: Sequence[float]) -> Dict[str, List[Arrival]]:
    """Returns the data that each target receives, by its ID. Slots that a target gives away do not count, because they may
    leave last. Slot 16383 brings the unsharded databases, which only Tarn's own statistics of that slot include."""
    arrivals: Dict[str, List[Arrival]] = {}
    for move in moves:
        source = cluster.nodes[move.source]
        size, keys = (sum(counts[slot] for slot in move.slots) for counts in (sizes, cluster.keys))
        total = _owned_bytes(cluster, source)
        whole_keys = sum(source.whole_keys.values()) if ANCHOR in move.slots else 0
        if total is None and source.keys and (whole_keys or not size):
            owned = _owned_slots(source)
            sharded_keys = source.keys - sum(source.whole_keys.values())
            if not any(cluster.keys[slot] for slot in owned):    # Our user may not count the keys of a slot.
                keys = sharded_keys * len(move.slots) / max(len(owned), 1)
            size = _data_bytes(source) * min((keys + whole_keys) / source.keys, 1.0)
        if keys or whole_keys:
            arrival = Arrival(source, int(size), total or _data_bytes(source), is_exact=total is not None)
            arrivals.setdefault(move.target, []).append(arrival)
    return arrivals


def _transient_bytes(cluster: Cluster, primary: Node) -> int:
    """Estimates the size of a primary's copies of other shards' slots. They belong to an atomic migration that is counted in
    full, or are being deleted. The keys of a key-by-key import stay."""
    owned_bytes = _owned_bytes(cluster, primary)
    if owned_bytes is None or primary.importing:
        return 0
    keys = excess_over(primary.keys, sum(cluster.keys[slot] for slot in _owned_slots(primary)))
    return min(keys * sum(cluster.bytes.values()) // max(sum(cluster.keys), 1), excess_over(_data_bytes(primary), owned_bytes))


def _arriving_bytes(arrivals: Iterable[Arrival], target: Capacity) -> int:
    """Returns the size of the arrivals on the target. A source's saving is shared among its data, without its other memory."""
    return sum(capacity_arrival_bytes(Capacity(used_bytes=part.source_bytes, saved_bytes=part.source.saved_bytes),
                                      part.size_bytes, target) for part in arrivals)


def move_shortages(cluster: Cluster, arrivals: Mapping[str, Sequence[Arrival]]) -> List[Shortage]:
    """Returns what the targets of slot migrations and their replicas lack. A replica that only shares its primary's lack
    of memory is not named."""
    found: List[Shortage] = []
    for name, parts in arrivals.items():
        primary = cluster.nodes[name]
        transient, is_exact = _transient_bytes(cluster, primary), all(part.is_exact for part in parts)
        of_primary: List[Shortage] = []
        for node in (primary, *_replicas_of(cluster, primary)):
            capacity = without_data(capacity_of(node), transient)
            added = _arriving_bytes(parts, capacity)
            if node is primary:
                of_primary = _of_memory(node, capacity, _judge_memory(cluster, node, capacity, added, parts), is_exact)
                found += of_primary
            else:
                added += missing_bytes(capacity_of(node), capacity_of(primary))
                if not of_primary or is_smaller(capacity, capacity_of(primary)):
                    found += _of_memory(node, capacity, capacity_judge(capacity, added), is_exact, as_replica=True)
            found += _of_machine(node, capacity, added, _arriving_bytes(parts, Capacity()), is_exact)
    return found


def merge_steps(cluster: Cluster, target: Node) -> List[str]:
    """Returns the step that must precede the advice to migrate all slots to this primary, if their data does not fit there."""
    sizes = [(node, _owned_bytes(cluster, node) or _data_bytes(node))
             for node in cluster.nodes.values() if node.slots and node.keys and node is not target]
    arrivals = [Arrival(node, size, size) for node, size in sizes]
    capacity = capacity_of(target)
    verdict = _judge_memory(cluster, target, capacity, _arriving_bytes(arrivals, capacity), arrivals)
    if verdict.fit != Fit.EXCEEDED or not arrivals:
        return []
    return [f"# With all data, {target.address} may {capacity_consequence(capacity)}: "
            f"{_amount_text(capacity, verdict.excess_bytes)}. Raise the limit first.",
            cluster.suggest("config", "set", "maxmemory", "SIZE")]


# ---- replicas and failovers ----

def copy_shortages(primary: Node, node: Node, arrivals: Sequence[Arrival] = (), transient_bytes: int = 0) -> List[Shortage]:
    """Returns what a node lacks to become a replica of the primary after these arrivals, of which the primary already has
    `transient_bytes`. The full sync replaces the node's own data."""
    capacity, model = without_data(capacity_of(node), _data_bytes(node)), without_data(capacity_of(primary), transient_bytes)
    added = missing_bytes(capacity, model) + _arriving_bytes(arrivals, capacity)
    written = excess_over(_data_bytes(primary), transient_bytes) + model.saved_bytes + _arriving_bytes(arrivals, Capacity())
    verdict = capacity_judge(capacity, added) if _is_weaker(capacity, model) else Verdict(Fit.FITS)
    return [*_of_memory(node, capacity, verdict, primary.is_tarn and all(part.is_exact for part in arrivals), as_replica=True),
            *_of_machine(node, capacity, added, written)]


def joining_shortages(cluster: Cluster, primary: Node, node: Node, arrivals: Sequence[Arrival]) -> List[Shortage]:
    """Like copy_shortages(), for a primary whose migrations may be running already."""
    return copy_shortages(primary, node, arrivals, _transient_bytes(cluster, primary))


def best_successor(primary: Node, replicas: Iterable[Node], arrivals: Sequence[Arrival] = ()) -> Node:
    """Returns the first of the replicas that loses the least of the primary's data, and of the data that arrives before."""
    def rank(node: Node) -> Tuple[Fit, int]:
        capacity = capacity_of(node)
        added = missing_bytes(capacity, capacity_of(primary)) + _arriving_bytes(arrivals, capacity)
        verdict = capacity_judge(capacity, added)
        loss = verdict.excess_bytes if added else capacity_loss_bytes(capacity)
        return verdict.fit if loss else Fit.FITS, loss
    return min(replicas, key=rank)


def failover_shortages(cluster: Cluster, primary: Node, successor: Node, arrivals: Sequence[Arrival] = ()) -> List[Shortage]:
    """Returns what a weaker node lacks to replace the primary after these arrivals. A replica never evicts, so the primary shows
    whether the shard is evicting already."""
    capacity, model = capacity_of(successor), capacity_of(primary)
    if successor.primary_id != primary.id:
        capacity = without_data(capacity, _data_bytes(successor))
    added = missing_bytes(capacity, model) + _arriving_bytes(arrivals, capacity)
    if not _is_weaker(capacity, model) or not added and not capacity_loss_bytes(capacity):
        return []
    verdict = _judge_memory(cluster, successor, capacity, added, arrivals)
    verdict = verdict._replace(is_harmful=verdict.is_harmful and not is_evicting(model))
    return _only_evictions_need_force(shortage._replace(text=f"as the successor of {primary.address}, {shortage.text}")
                                      for shortage in _of_memory(successor, capacity, verdict,
                                                                 all(part.is_exact for part in arrivals)))


def replica_notes(cluster: Cluster) -> List[str]:
    """Returns the notes of `check` about replicas that are weaker than their primary, and too small for its data.
    site_notes.py covers the standby site."""
    notes = []
    for primary, *replicas in map(local_nodes, cluster.shards):
        model = capacity_of(primary)
        for node in (node for node in replicas if primary.slots and not node.is_standby):
            capacity = capacity_of(node)
            if not _is_weaker(capacity, model):
                continue
            text = memory_shortage(node, primary if primary.info else None)
            verdict = capacity_judge_copy(capacity, model)
            if not text and verdict.fit == Fit.EXCEEDED:
                text = (f"{node.address} lacks memory: {_amount_text(capacity, verdict.excess_bytes)}. As a primary, it would "
                        + capacity_consequence(capacity))
            if text:
                notes.append(f"Note: the replica {text}. Give it as much memory as its primary has.")
    return notes


# ---- options ----

def _of_options(cluster: Cluster, node: Node, options: Mapping[str, str], as_replica: bool) -> List[Shortage]:
    """Judges the data that the new limits displace as if it arrived. A change that lowers no limit has no shortage."""
    changed = replace(node, info=info_with(node, options))
    old, new = capacity_of(node), capacity_of(changed)
    kept_used = min(old.used_bytes, new.limit_bytes)
    is_resized = "cold-size-max" in options
    kept_cold = min(old.cold_bytes, changed.number("tarn_cold_share_bytes")) if is_resized else old.cold_bytes
    expanded = old.saved_bytes if old.compresses and not new.compresses else 0
    is_lower = new.limit_bytes < (old.limit_bytes or old.used_bytes)
    if not (is_lower or expanded or kept_cold < old.cold_bytes):
        return []
    capacity = replace(new, used_bytes=kept_used, cold_bytes=kept_cold, has_evicted=is_evicting(old) and old.limit_bytes > 0)
    displaced = stored_bytes(old) - stored_bytes(capacity) + expanded
    return _of_memory(changed, capacity, _judge_memory(cluster, node, capacity, displaced, ()), True, as_replica)


def option_shortages(cluster: Cluster, options: Mapping[str, Mapping[str, str]]) -> List[Shortage]:
    """Returns the nodes whose data would not fit with new values of their options, which are given by node ID."""
    found: List[Shortage] = []
    for primary, *replicas in cluster.shards:
        of_primary = _of_options(cluster, primary, options.get(primary.id, {}), as_replica=False)
        found += of_primary
        for node in [] if of_primary else replicas:
            found += _of_options(cluster, node, options.get(node.id, {}), as_replica=True)
    return _only_evictions_need_force(found)


def is_safe_value(cluster: Cluster, option: str, value: str) -> bool:
    """Whether all nodes can hold their data with this value of an option."""
    return option not in CAPACITY_OPTIONS or not option_shortages(cluster, dict.fromkeys(cluster.nodes, {option: value}))
