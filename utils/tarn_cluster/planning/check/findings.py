"""What is wrong with a cluster, and what it could not survive. Pure functions."""

from __future__ import annotations

from collections import Counter
from typing import Dict, Iterator, List, Optional, Tuple

from ...connection.suggestion import suggest
from ...model.capacity import Capacity, Fit, capacity_judge
from ...model.cluster import VOTERS_LEAST, Cluster, living_shards, local_nodes
from ...model.fence import COUNT_OPTION, LAG_OPTION, LAG_UNIT, STAGE_UNIT, Stage, stage_of
from ...model.jobs import Job
from ...model.node import Node, brief_ranges, count_text, named, parse_peers
from ...model.settings import USER, Setting, differences, is_secret, settable_value
from ...model.sites import is_standby_down
from ...model.slots import ANCHOR
from ...model.writability import memory_shortage
from .. import sharding_choice
from ..capacity_plans import best_successor, is_safe_value
from ..placement import FILL, Safety, reassignments, safety_of, syncing_replicas
from .compression import of_compression
from .findings_health import describe, health_warnings, of_health
from .findings_membership import LONE_NODE_WARNING, discard_stray, of_membership, restart_empty
from .findings_sites import of_site_outage, of_standby
from .findings_users import of_users
from .settings_pending import of_files
from .surplus import crowding_advice, surplus_advice
from .trouble import Finding, Trouble, either

CLOCK_SECONDS_MAX = 0.5
SETTINGS_DIFFER = ("users_differ", "options_differ")
# The values of the options that decide what survives a crash, the safest first.
DURABLE_VALUES = {"appendonly": ("yes", "no"), "appendfsync": ("always", "everysec", "no"), "value-compression": ("yes", "no")}
CHECK_BUS = "check the server logs, and that its cluster bus port is reachable"


def findings(cluster: Cluster) -> List[Finding]:
    """Returns all problems, the worst first."""
    if cluster.is_single:
        return [*_of_nodes(cluster), *of_settings(cluster), *_of_clocks(cluster), *of_files(cluster)]
    return of_site_outage(cluster) or of_membership(cluster) or list(dict.fromkeys([
        *_of_shards(cluster), *_of_slots(cluster), *_of_fences(cluster), *_of_databases(cluster), *_of_nodes(cluster),
        *_of_copies(cluster), *_of_voters(cluster), *_of_warnings(cluster), *_of_clocks(cluster), *of_files(cluster),
        *of_users(cluster), *of_settings(cluster), *of_standby(cluster)]))


def growth_notes(cluster: Cluster) -> List[str]:
    """Describes the spares and shards that hold no data yet. They are not a problem."""
    spares = [node.address for node in cluster.spares]
    awaits_choice = sharding_choice.is_pending(cluster)
    idle = [node.address for node, *replicas in cluster.shards if (node.peers_state == "member" or awaits_choice and replicas)
            and not node.slots and not node.failed and not node.is_standby and node.address not in spares]
    notes = [f"Note: spare nodes wait until cluster-copies of them can form a shard: {named(spares)}"] if spares else []
    if idle and any(cluster.owners):
        text = (f"the shard of {named(idle)} owns no slots. To use it" if len(idle) == 1 else
                f"the shards of {named(idle)} own no slots. To use them")
        if cluster.sites.standby:
            text += f" once site {cluster.sites.standby} has a replica of every shard"
        notes += [*sharding_choice.check_notes(cluster), f"Note: {text}: {cluster.suggest('rebalance')}"]
    return notes


def quorum_notes(cluster: Cluster) -> List[str]:
    """Names the shards that need every node for writes. The operator may have chosen that, so it is no failure."""
    safeties = safety_of(cluster) if cluster.placement else {}
    primaries = [shard[0].address for shard in living_shards(cluster)
                 if safeties and len(shard) > 1 and not safeties[shard[0].id].has_spare_copy]
    return [f"Note: the shard of {named(primaries)} needs all of its running nodes for write-quorum or "
            "min-replicas-to-write. Stopping one stops writes."] if primaries else []


def swap_notes(cluster: Cluster) -> List[str]:
    """Names the shards whose replicas the cluster is about to change by itself."""
    primaries = [primary.address for primary, *_ in living_shards(cluster) if primary.number("cluster_peers_swap")]
    return [f"Note: an automatic replica swap is pending for the shard of {named(primaries)}. Ask /health/stoppable "
            "before you stop one of its nodes."] if primaries else []


def kept_file_notes(cluster: Cluster) -> List[str]:
    """Lists the files that keep deleted values until somebody deletes them. A recent divergence has its own note."""
    notes = []
    for node in cluster.nodes.values():
        names = [name for name in node.info.get("tarn_kept_files", "").split(",")
                 if name and not (name.endswith("divergence") and node.number("tarn_divergence_effects"))]
        if names:
            notes.append(f"Note: the data directory of {node.address} has files that were kept for recovery, and may contain "
                         f"deleted values: {', '.join(names)}. Delete them when you no longer need them.")
    return notes


def unsharded_notes(cluster: Cluster) -> List[str]:
    """Says that additional shards stay empty, if no database is sharded."""
    if cluster.sharded_databases != frozenset() or len(cluster.shards) < 2:
        return []
    return ["Note: no database is sharded, so one shard stores all keys and the others stay empty. A database can be "
            f"sharded only while one shard owns all slots: see {cluster.suggest('databases')}"]


def _is_down(shard: List[Node]) -> bool:
    """The primary has failed, or it has restarted and cannot be elected without its missing replicas."""
    primary = shard[0]
    awaits_replicas = primary.is_tarn and primary.info.get("role") == "slave" and any(node.problem for node in shard[1:])
    return bool(primary.slots) and ("fail" in primary.flags or awaits_replicas)


def _lacks_quorum(shard: List[Node]) -> bool:
    return bool(shard[0].slots) and not shard[0].failed and sum(not node.failed for node in shard) < shard[0].quorum


def _needs_recovery(cluster: Cluster) -> bool:
    """Whether a shard is out of service. Removing or replacing single nodes could then promote a stale replica."""
    return cluster.is_tarn and any(_is_down(shard) or _lacks_quorum(shard) or shard[0].slots and shard[0].problem
                                   for shard in map(local_nodes, cluster.shards))


def _start_peers(cluster: Cluster) -> str:
    """Returns the advice for a cluster that has fewer members than cluster-peers lists, or else an empty string."""
    home = [node for node in cluster.nodes.values() if not node.is_standby]
    listed = max(len(parse_peers((node.options or {}).get("cluster-peers", ""))) for node in home)
    return "" if listed <= len(home) else (
        "start the cluster-peers that are not members; those with empty data directories join by themselves. If one is "
        "running or has keys, run `check` there before you change anything, because it may have the real data")


def _add_replica(cluster: Cluster) -> str:
    """Returns the command that adds a node to the smallest shard. A new shard of one node would have no replica."""
    smallest = min(living_shards(cluster) or cluster.shards, key=len)
    return cluster.suggest("add", "HOST:PORT", "--as-replica-of", smallest[0].address)


def _of_shards(cluster: Cluster) -> Iterator[Finding]:
    """Shards that do not serve their slots."""
    for shard in map(local_nodes, cluster.shards):
        primary = shard[0]
        if _is_down(shard):
            yield Finding(Trouble.SHARD_DOWN,
                          f"{count_text(len(primary.slots), 'slot')} down with {primary.address}, the failed primary",
                          _way_out(cluster, shard))


def _of_slots(cluster: Cluster) -> Iterator[Finding]:
    """Slots without one agreed owner."""
    free = [slot for slot, owner in enumerate(cluster.owners) if not owner]
    if free:
        yield Finding(Trouble.UNOWNED_SLOTS, f"{count_text(len(free), 'slot')} without an owner: {brief_ranges(free)}",
                      either(*filter(None, [_start_peers(cluster)]), cluster.suggest("heal"),
                             *([LONE_NODE_WARNING] if len(cluster.nodes) == 1 else [])))
    opened = sorted({slot for node in cluster.nodes.values() for slot in (*node.migrating, *node.importing)})
    if opened:
        yield Finding(Trouble.MIGRATION_UNFINISHED, f"{count_text(len(opened), 'slot')} moved only in part: "
                      f"{brief_ranges(opened)} (unfinished slot migration)", cluster.suggest("heal"))
    for job in cluster.running_jobs:
        if job.error:
            yield Finding(Trouble.MIGRATION_RETRIED, f"{job_text(cluster, job)} is being tried again: {job.error}",
                          "check the server logs of both nodes")
    if len({node.owners for node in cluster.nodes.values() if node.owners}) > 1:
        # heal acts on the view of the node that it asks.
        unaware = [node.address for node in cluster.nodes.values() if "" in node.owners and not node.is_tarn]
        yield Finding(Trouble.OWNERS_DIFFER, "the nodes disagree about slot ownership", "if this persists for a minute: "
                      + (suggest(unaware[0], cluster.access, "tarn-cluster", "heal") if unaware else
                         "check the server logs, and that each cluster bus port is reachable"))


def _of_fences(cluster: Cluster) -> Iterator[Finding]:
    """Nodes that move-from-redis has closed. Reopening is only safe if all nodes show that no cutover happened."""
    counts = {node.address: int((node.options or {}).get(COUNT_OPTION, 0)) for node in cluster.nodes.values()}
    stages = set(map(stage_of, counts.values()))
    closed = sorted(address for address, count in counts.items() if stage_of(count) != Stage.OPEN)
    if not closed:
        return
    advice = "use the server or cluster that the data was migrated to" if Stage.MOVED in stages else \
        "let the migration finish, or run it again"
    if stages == {Stage.CLOSED}:
        lag, replicas = divmod(counts[closed[0]] % STAGE_UNIT, LAG_UNIT)
        advice = either(advice, "if move-from-redis has exited and you want to stay on this cluster: "
                        + cluster.suggest("config", "set", COUNT_OPTION, replicas, LAG_OPTION, lag))
    yield Finding(Trouble.WRITES_DISABLED, f"move-from-redis has disabled writes on {named(closed)}", advice)


def _of_databases(cluster: Cluster) -> Iterator[Finding]:
    """Keys of unsharded databases that no client can reach."""
    for node in cluster.nodes.values():
        if node.whole_keys and not node.primary_id and ANCHOR not in node.slots:
            owner = cluster.nodes.get(cluster.owners[ANCHOR])
            # The restore merges these keys with the owner's. The migration then replaces the stranded copies.
            merge = "stop the clients, then merge the keys (existing keys are preserved, but deleted ones return): "
            advice = cluster.suggest("heal") if not owner else merge + " && ".join((
                suggest(node.address, cluster.access, "redis-cli", "--rdb", "FILE"), cluster.suggest("restore", "FILE"),
                cluster.suggest("reshard", "--from", owner.address, "--to", node.address, "--slot", ANCHOR)))
            # A restarted primary refuses SYNC until it is elected again, and a replica may be elected instead.
            if node.is_loading or node.info.get("role") == "slave":
                advice = "wait until its shard has elected a primary, then run `check` again"
            yield Finding(Trouble.STRANDED_KEYS,
                          f"{node.address} has {count_text(sum(node.whole_keys.values()), 'key')} in unsharded "
                          f"databases but does not own slot {ANCHOR}, so clients cannot access them", advice)


def job_text(cluster: Cluster, job: Job) -> str:
    """A running job, for people."""
    return (f"the migration of {count_text(len(job.slots), 'slot')} from {cluster.nodes[job.source].address} to "
            f"{cluster.nodes[job.target].address}")


def _way_out(cluster: Cluster, shard: List[Node]) -> str:
    """Returns the advice for a shard that is down."""
    primary = shard[0]
    if any(node.is_loading for node in shard):
        return "wait until it has loaded its data"
    if not any(node.problem for node in shard):
        return CHECK_BUS
    stopped = [node.address for node in shard if node.problem and not node.successor_id]
    copies = [node for node in shard[1:] if not node.failed]
    if cluster.is_tarn:
        command = cluster.suggest("recover")
    elif copies:
        command = suggest(best_successor(primary, copies).address, cluster.access, "redis-cli", "CLUSTER", "FAILOVER", "TAKEOVER")
    else:
        command = cluster.suggest("replace", primary.address, "HOST:PORT")
    return either(f"restart {named(stopped)}", f"if permanently lost: {command}") if stopped else command


def _replacement(cluster: Cluster, node: Node, needs_recovery: bool) -> Optional[Tuple[str, str]]:
    """Returns the description and the advice if a node with another ID has replaced this one."""
    text, new = f"{node.address} has lost its data, and now has a different node ID", node.occupant
    if new and new.peers_state and (new.keys or new.slots):
        return (f"{text}. It has keys or slots outside this cluster, so it cannot join",
                discard_stray(cluster, node, can_sync=not new.fence))
    if not node.successor_id:
        return None
    advice = cluster.suggest("replace", node.address, node.address)
    if new and new.peers_state == "waiting":
        text += f". It is waiting for {new.waiting_for}"
        advice = "if it does not join by itself, check its cluster-secret, its cluster-peers and its server log"
    return text, cluster.suggest("recover") if needs_recovery else advice


def _of_absence(cluster: Cluster, node: Node, needs_recovery: bool) -> Iterator[Finding]:
    """Why a node does not take part in its cluster."""
    original = cluster.nodes.get(node.clone_of)
    if original and original.info:
        yield Finding(Trouble.NODE_CLONED, f"{node.address} runs with a copy of the data directory of {original.address}, "
                      "and serves no requests",
                      either(f"restart {node.address} with its own data directory", "if that is gone, " + restart_empty(node)))
    elif replacement := _replacement(cluster, node, needs_recovery):
        yield Finding(Trouble.NODE_EMPTIED, *replacement)
    elif node.rejects_login or node.problem and "fail" not in node.flags:
        yield Finding(Trouble.NODE_UNREACHABLE, node.problem,
                      "the node is running, but rejects this login: check its requirepass, its ACL users and its server log"
                      if node.rejects_login else node.remedy or "restart the node, or check the network connection to it")
    elif node.failed and node.info or (any(map(node.warns, ("no_majority", "home_unreachable")))
                                       and not node.info.get("tarn_cluster_leader")):
        yield Finding(Trouble.NODE_ISOLATED, f"{node.address} runs, but the other nodes do not hear from it", CHECK_BUS)
    elif node.failed and not node.slots:
        yield Finding(Trouble.NODE_FAILED, f"{node.address} has failed",
                      either("restart the node", *_without(cluster, node, needs_recovery)))


def _without(cluster: Cluster, node: Node, needs_recovery: bool) -> List[str]:
    """Returns the ways to continue after the loss of a node, as in docs/failures.md."""
    if needs_recovery:
        return ["if it is permanently lost: " + cluster.suggest("recover")]
    has_peers = any(other.peers_state for other in cluster.nodes.values())
    return ["if only its data is gone, start an empty node at the same address" if has_peers else
            "to let an empty node take its place: " + cluster.suggest("replace", node.address, "HOST:PORT"),
            "if it is permanently lost, and the cluster is to continue without it: " + cluster.suggest("remove", node.address)]


def _of_nodes(cluster: Cluster) -> Iterator[Finding]:
    """Nodes that do not serve, or will not for long. An unreachable standby site has one finding for all its nodes."""
    needs_recovery = _needs_recovery(cluster)
    skips_standby = is_standby_down(cluster)
    for node in (node for node in cluster.nodes.values() if not (skips_standby and node.is_standby and not node.successor_id)):
        if node.is_loading:
            percent = node.info.get("loading_loaded_perc", "0").partition(".")[0]
            yield Finding(Trouble.LOADING, f"{node.address} is loading its data: {percent} % so far",
                          "wait for loading to finish; a restart would start it over")
            continue
        yield from _of_absence(cluster, node, needs_recovery and not node.is_standby)
    yield from of_health(cluster)
    yield from _of_cold_copies(cluster)
    yield from of_compression(cluster)


def _of_cold_copies(cluster: Cluster) -> Iterator[Finding]:
    """Replicas that have too little memory for the values that their primary keeps on disk."""
    for primary, *replicas in cluster.shards:
        for node in replicas if primary.number("tarn_cold_bytes") else []:
            # Only the replica itself shows how well the values on disk compress.
            is_short = (memory_shortage(node) if node.number("tarn_compression_enabled")
                        else capacity_judge(Capacity(node.number("maxmemory")), primary.data_bytes()).fit != Fit.FITS)
            if is_short and not node.number("tarn_cold_enabled"):
                yield Finding(Trouble.COLD_MISSING,
                              f"{node.address} has no cold-size-max (tiered storage is off), and its maxmemory is too "
                              "low for its primary's data",
                              cluster.suggest("config", "set", "cold-size-max", "SIZE"))


def _of_copies(cluster: Cluster) -> Iterator[Finding]:
    """Shards that would stop with one node, host or zone."""
    moves = [move for move in reassignments(cluster) if not move.node.is_standby]
    filled = {move.primary.id for move in moves if move.reason == FILL}
    changed = {move.primary.id for move in moves} | {move.node.primary_id for move in moves}
    incomplete = {node.primary_id for node in cluster.nodes.values() if node.failed and not node.is_standby}
    safeties = safety_of(cluster)
    syncing = {node.primary_id for node in syncing_replicas(cluster)}
    for primary, *copies in living_shards(cluster):
        safety = safeties[primary.id]
        if not copies or primary.id in syncing and primary.warns("single_copy"):
            yield Finding(Trouble.NO_REPLICA, f"{primary.address} has no replica" + (" that is in sync" if copies else ""),
                          "let its replicas finish synchronizing" if copies else
                          cluster.suggest("heal") if primary.id in filled else
                          _start_peers(cluster) or cluster.suggest("add", "HOST:PORT", "--as-replica-of", primary.address))
            continue
        if not safety.has_spare_copy and primary.id in filled:
            yield Finding(Trouble.QUORUM_NEEDS_ALL, f"the shard of {primary.address} has fewer nodes than cluster-copies, "
                          "and would reject writes with one more down", cluster.suggest("heal"))
        if not safety.has_successor and primary.id not in incomplete:
            yield Finding(Trouble.NO_SUCCESSOR, f"all replicas of {primary.address} are unavailable or have "
                          "cluster-replica-no-failover, so none would take over automatically", suggest(
                              best_successor(primary, copies).address, cluster.access,
                              "redis-cli", "CONFIG", "SET", "cluster-replica-no-failover", "no"))
    for shard in living_shards(cluster, includes_empty=True):
        primary, safety = shard[0], safeties[shard[0].id]
        where, crowd = _only_place(cluster, shard, safety)
        if len(shard) > 1 and crowd:
            heals = primary.id in changed and not (safety.stand_in and safety.is_surplus_risky)
            yield Finding(Trouble.COPIES_TOGETHER,
                          f"the shard of {primary.address} would stop with {where} down: too many of its nodes are there"
                          + ("" if primary.slots else ". It has no slots yet; fix this before it gets any"),
                          cluster.suggest("heal") if heals else
                          surplus_advice(cluster, safety) or crowding_advice(cluster, shard, crowd, where))


def _only_place(cluster: Cluster, shard: List[Node], safety: Safety) -> Tuple[str, List[Node]]:
    """The zone or host without which the shard would stop, though its site has others, and the shard's nodes there."""
    nodes = cluster.site_nodes(shard[0].site)
    if safety.weak_zone and any(node.zone != safety.weak_zone for node in nodes):
        return f"zone {safety.weak_zone}", [node for node in shard if node.zone == safety.weak_zone]
    if safety.weak_host and any(node.address.host != safety.weak_host for node in nodes):
        return f"host {safety.weak_host}", [node for node in shard if node.address.host == safety.weak_host]
    return "", []


def _of_voters(cluster: Cluster) -> Iterator[Finding]:
    """A majority of the nodes that decide on a failover in one of several zones, or else on one of several hosts.
    In Redis Cluster these are the primaries with slots."""
    nodes = [node for node in cluster.nodes.values() if not node.is_standby]
    voters = [node for node in nodes if node.number("tarn_cluster_is_voter")]
    count = max(node.number("tarn_cluster_voters") for node in nodes)
    if not count:
        voters = [node for node in nodes if node.slots]
        count = len(voters)
    has_zones = len({node.zone for node in nodes}) > 1

    def place(node: Node) -> str:
        return f"in zone {node.zone}" if has_zones and node.zone else f"on host {node.address.host}"
    for name, there in Counter(map(place, voters)).items():
        if VOTERS_LEAST <= count < 2 * there and any(place(node) != name for node in nodes):
            yield Finding(Trouble.VOTERS_TOGETHER,
                          f"{there} of {count} voters are {name}: losing them would prevent automatic failover",
                          f"start nodes {'in a third zone' if has_zones else 'on a third host'}, then run: "
                          + _add_replica(cluster))


def of_settings(cluster: Cluster) -> Iterator[Finding]:
    """Users and vital options that are not the same on all nodes."""
    for setting in differences(list(cluster.nodes.values())):
        if setting.is_vital:
            others = named(node.address for variant in setting.variants[1:] for node in variant.nodes)
            usual, *odd = map(setting.text_of, setting.variants)
            values = "" if setting.kind == USER else f" ({named(odd)} instead of {usual})"
            yield Finding(Trouble.SETTING_DIFFERS,
                          f"the {setting.title} is different or missing on some nodes: {others}{values}",
                          remedy_of(cluster, setting))


def remedy_of(cluster: Cluster, setting: Setting) -> str:
    """Returns the command that gives all nodes the usual value, or the safest value in use if durability depends on it.
    If no value is the usual one, or some node's data would not fit with it, the command has a placeholder. Passwords are not
    copied: during a rotation, that would create an override in which the old password outlives its removal from the files."""
    if setting.may_be_rotating:
        words = ("users", "set", setting.name, "resetpass") if setting.kind == USER else ("config", "set", setting.name)
        return either("during a rotation, finish the current step on the remaining nodes",
                      f"if none is in progress, set one {'password' if setting.kind == USER else 'secret'} on all nodes: "
                      + cluster.suggest(*words, "-"))
    if setting.kind == USER:
        return _user_remedy(cluster, setting)
    usual, *others = (variant for variant in setting.variants if variant.value is not None)
    is_open = any(len(other.nodes) == len(usual.nodes) for other in others)
    for safest in DURABLE_VALUES.get(setting.name, ()):
        if any(variant.value == safest for variant in setting.variants):
            return cluster.suggest("config", "set", setting.name, safest)
    is_open = is_open or not is_safe_value(cluster, setting.name, usual.value or "")
    value = "-" if is_secret(setting.name) else "VALUE" if is_open else settable_value(setting.name, usual.value or "")
    return cluster.suggest("config", "set", setting.name, value)


def _user_remedy(cluster: Cluster, setting: Setting) -> str:
    """Returns a command for each possible cause. The majority decides nothing, because it may have missed a revocation."""
    name = setting.name
    defined = [variant for variant in setting.variants if variant.value is not None]
    if len(defined) == 1:
        remedies = ["if the user is new: " + cluster.suggest("users", "copy", defined[0].nodes[0].address, name)]
    else:
        remedies = ["compare the rules, because outdated ones can restore revoked access: " + cluster.suggest("users", "get", name),
                    "if NODE has the current rules and passwords: " + cluster.suggest("users", "copy", "NODE", name)]
    if len(defined) < len(setting.variants):
        remedies.append("if the user was deleted: " + cluster.suggest("users", "delete", name))
    return either(*remedies)


def _of_warnings(cluster: Cluster) -> Iterator[Finding]:
    """Health warnings whose remedies depend on the nodes' settings."""
    for warning, nodes in health_warnings(cluster).items():
        if warning.code == "few_voters":
            is_limited = any(0 < int((node.options or {}).get("cluster-voters", 0)) < VOTERS_LEAST
                             for node in cluster.nodes.values())
            yield Finding(Trouble.FEW_VOTERS, warning.sentence,
                          (_start_peers(cluster) or _add_replica(cluster))
                          if len(cluster.site_nodes(cluster.sites.home)) < VOTERS_LEAST and living_shards(cluster) else
                          cluster.suggest("config", "set", "cluster-voters", 0) if is_limited else
                          "bring back or replace any failed nodes; the cluster then chooses more voters")
        elif warning.code in SETTINGS_DIFFER and not _knows_settings(cluster):
            yield Finding(Trouble.UNREADABLE_SETTING_DIFFERS, describe(warning, nodes),
                          "repeat as a user who may run ACL LIST and CONFIG GET: " + suggest(
                              cluster.asked or cluster.shards[0][0].address, cluster.access._replace(user="ADMIN"),
                              "tarn-cluster", "check"))


def _knows_settings(cluster: Cluster) -> bool:
    return all(node.users and node.options for node in cluster.nodes.values() if not node.problem)


def _of_clocks(cluster: Cluster) -> Iterator[Finding]:
    """The two clocks that are furthest apart."""
    alive = [node for node in cluster.nodes.values() if node.info]
    if alive:
        first = max(alive, key=lambda node: node.clock_ahead_seconds[0])
        last = min(alive, key=lambda node: node.clock_ahead_seconds[1])
        apart = first.clock_ahead_seconds[0] - last.clock_ahead_seconds[1]
        if apart > CLOCK_SECONDS_MAX:
            yield Finding(Trouble.CLOCKS_DIFFER,
                          f"the clock of {first.address} is {apart:.1f} s ahead of the clock of {last.address}",
                          "synchronize the clocks with NTP")


def weaknesses(cluster: Cluster) -> List[str]:
    """The health warnings that `status` quotes. Its table and not_survived() already show where the copies are."""
    shown = {"single_copy", "one_zone", "one_host", "voters_together", "node_failed", "half_moved"}
    return [warning.sentence if warning.scope == "cluster" else f"{describe(warning, nodes)}: {warning.advice}".removesuffix(": ")
            for warning, nodes in health_warnings(cluster).items() if warning.severity != "note" and warning.code not in shown]


def not_survived(cluster: Cluster) -> List[str]:
    """Nodes, hosts and zones whose loss would take the last copy of a slot. Standby copies lag, so they do not count."""
    shards = [[node.place for node in local_nodes(shard) if not node.failed]
              for shard in cluster.shards if shard[0].slots]
    found = [f"node {places[0].address}" for places in shards if len(places) == 1]
    for kind, name_of in (("host", lambda place: place.host), ("zone", lambda place: place.zone)):
        names = [{name_of(place) for place in places} for places in shards]
        alone = Counter(name for group in names if len(group) == 1 for name in group if name)
        # Of shards with one copy only, the node says enough.
        shared = {name for places, group in zip(shards, names) if len(places) > 1 and len(group) == 1
                  for name in group}
        found += [f"{kind} {name} ({count_text(alone[name], 'shard')})" for name in sorted(shared & set(alone))]
    return found


def totals(cluster: Cluster) -> Dict[str, int]:
    """Numbers of the cluster as a whole; keys, memory and operations of its primaries."""
    primaries = [shard[0] for shard in cluster.shards]
    return {
        "nodes": len(cluster.nodes),
        "shards": sum(bool(node.slots) for node in primaries),
        "slots": sum(len(node.slots) for node in primaries if not node.failed),
        "keys": sum(cluster.keys),
        "bytes": sum(node.number("used_memory") for node in primaries),
        "cold_bytes": sum(node.number("tarn_cold_bytes") for node in primaries),
        "operations_per_second": sum(node.number("instantaneous_ops_per_sec")
                                     for node in cluster.nodes.values()),
    }
