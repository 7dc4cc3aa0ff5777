"""The operator gives nodes too little memory, and then restarts nodes or migrates slots.

Each function deletes its data and restores the limits at the end. evictions.py checks every step on the way.
"""

from __future__ import annotations

from contextlib import contextmanager
from typing import Callable, Iterator

from ballast import MIB, Ballast
from configurations import Variant
from machines import PORT, Machine
from session import Session

BYTES_PER_SHARD = 12 * MIB
# A server refuses to start with a limit below its overhead, which used_memory omits in a sanitizer's build.
STARTUP_BYTES_MIN = 8 * MIB
# The value that the operator fills in when advice says to raise maxmemory.
AMPLE_MEMORY = "256mb"


class Shortage:
    """The bulk data and the memory limits of one round."""

    def __init__(self, session: Session) -> None:
        self.session, self.deployment = session, session.deployment
        self.ballast = Ballast(session)

    def used_bytes(self, machine: Machine) -> int:
        """Returns the memory that counts toward maxmemory."""
        fields = self.deployment.info(machine, "memory")
        return int(fields["used_memory"]) - int(fields["mem_not_counted_for_evict"])

    def primary_of(self, machine: Machine) -> Machine:
        """Returns the current primary of the machine's shard."""
        return next(shard[0] for shard in self.deployment.shards() if machine in shard)

    def configure(self, machine: Machine, limit_bytes: int) -> None:
        """Sets maxmemory in the machine's file."""
        limit_bytes = max(limit_bytes, STARTUP_BYTES_MIN)
        self.deployment.note(f"maxmemory {limit_bytes / MIB:.1f} MiB at {machine}")
        self.deployment.edit([machine], lines=(*machine.settings.lines, f"maxmemory {limit_bytes}"))

    def limit(self, machine: Machine, free_bytes: int) -> None:
        """Leaves a running server so much free memory."""
        limit_bytes = self.used_bytes(machine) + free_bytes
        self.configure(machine, limit_bytes)
        self.deployment.ask(machine, "CONFIG", "SET", "maxmemory", limit_bytes)

    def downsize(self, replica: Machine) -> None:
        """Restarts a replica with a limit that holds only half of its bulk data."""
        self.configure(replica, self.used_bytes(self.primary_of(replica)) - BYTES_PER_SHARD // 2)
        self.session.restart_when_stoppable(replica)

    def reset_override(self) -> None:
        """Removes the cluster-wide maxmemory that advice may have set."""
        self.session.administer("CONFIG", "OVERRIDE", "RESET", "maxmemory")


@contextmanager
def _shortage(session: Session) -> Iterator[Shortage]:
    """Yields a cluster with bulk data. Afterwards, the advice of `check` must end all findings while the data exists."""
    deployment, shortage = session.deployment, Shortage(session)
    lines = {machine: machine.settings.lines for machine in deployment.members}
    percent = deployment.info(deployment.members[0], "memory")["tarn_maxmemory_percent"]
    session.repairs.sizes["maxmemory"] = AMPLE_MEMORY
    shortage.ballast.add(BYTES_PER_SHARD * deployment.variant.scale)
    yield shortage
    session.settle()
    shortage.ballast.delete()
    del session.repairs.sizes["maxmemory"]
    shortage.reset_override()
    for machine in deployment.members:
        deployment.edit([machine], lines=lines[machine])
        deployment.ask(machine, "CONFIG", "SET", "maxmemory", f"{percent}%" if int(percent) else 0)


def fill_memory(session: Session) -> None:
    """Writes until nodes of unequal size reject writes. The advice of `check` must end that."""
    deployment = session.deployment
    with _shortage(session) as shortage:
        for machine in deployment.members:
            shortage.limit(machine, session.random.randrange(2 * MIB, 4 * MIB))
        deployment.wait("a write is rejected", lambda: any("OOM" in shortage.ballast.add_batch() for _ in range(8)))
        session.settle()
        shortage.ballast.add(BYTES_PER_SHARD // 2)
        shortage.ballast.expect_complete("after maxmemory was raised")


def downsize_replica(session: Session) -> None:
    """Makes one replica too small, and restarts the primary twice. The replica with enough memory must take over."""
    deployment = session.deployment
    with _shortage(session) as shortage:
        primary, *replicas = deployment.fullest_shard()
        # A failover that ignores memory prefers the replica that the topology lists first.
        topology = deployment.ask(primary, "CLUSTER", "NODES").decode()
        small = min(replicas, key=lambda machine: topology.index(f"{machine.ip}:"))
        shortage.downsize(small)
        for _ in range(2):
            session.restart_when_stoppable(shortage.primary_of(small))
            assert not small.is_healthy("primary"), f"{small} was promoted, although another replica has enough memory"
        shortage.ballast.expect_complete("after the restarts")


def downsize_all_replicas(session: Session) -> None:
    """Makes all replicas of a shard too small, and restarts its primary. The restart must be approved with a warning.
    The successor then returns the role, or evicts if the primary is too late."""
    with _shortage(session) as shortage:
        primary, *replicas = session.deployment.fullest_shard()
        for replica in replicas:
            shortage.downsize(replica)
        session.restart_when_stoppable(primary)
        session.deployment.wait("the small successor gives way or evicts", lambda: primary.is_healthy("primary") or any(
            map(session.deployment.evictions.has_evicted, replicas)))


def _migrate_without_memory(shortage: Shortage, targets: list[Machine], *words: str) -> None:
    """Runs a command whose data does not fit. It must change nothing, and succeed once its advice has been followed."""
    deployment, entry = shortage.deployment, targets[0]
    shortage.reset_override()
    for machine in targets:
        shortage.limit(machine, shortage.session.random.randrange(BYTES_PER_SHARD // 4, BYTES_PER_SHARD // 2))
    # The tool only warns about a shard that is evicting already.
    may_proceed = any(map(deployment.evictions.has_evicted, deployment.members))
    slots = deployment.slots(entry)
    code, said = deployment.tool(*words, "--yes", at=entry)
    deployment.evictions.verify(deployment.members)
    if code == 0 and may_proceed:
        shortage.ballast.delete()
        return
    assert code != 0, f"{words[0]} did not refuse data that does not fit"
    assert deployment.slots(entry) == slots, f"{words[0]} failed for lack of memory, but has migrated slots"
    shortage.session.repairs.follow_refusal(said, *words, "--yes", at=entry)
    shortage.ballast.expect_complete(f"after {words[0]}")


def _retire_shard(session: Session, verb: str) -> None:
    """Retires a shard whose data does not fit into the other one. Its machines then return empty, and too small."""
    deployment = session.deployment
    with _shortage(session) as shortage:
        staying, leaving = session.random.sample(deployment.shards(), 2)
        session.workload.detach(*leaving)
        _migrate_without_memory(shortage, staying, verb, f"{leaving[0].ip}:{PORT}")
        for machine in leaving[verb == "remove":]:
            deployment.wait(f"{machine} is removed", lambda machine=machine: deployment.tool(
                "remove", f"{machine.ip}:{PORT}", "--yes", at=staying[0])[0] == 0)
        deployment.stop(*leaving)
        session.workload.await_progress(staying, "to the remaining shard")
        for machine in leaving:
            machine.replace_disk()
        deployment.start(*leaving)
        session.workload.attach(*leaving)
        deployment.wait("the machines form a new shard", lambda: [len(shard) for shard in deployment.shards()]
                        == [len(staying), len(leaving)])
        session.settle()
        # The old shard must keep its memory when the override ends.
        for machine in staying:
            shortage.limit(machine, 4 * BYTES_PER_SHARD)
        _migrate_without_memory(shortage, leaving, "rebalance", "--by", "slots")


def remove_shard(session: Session) -> None:
    """Removes a primary whose data does not fit into the other shard."""
    _retire_shard(session, "remove")


def drain_shard(session: Session) -> None:
    """Drains a primary whose data does not fit into the other shard."""
    _retire_shard(session, "drain")


def possible(variant: Variant) -> dict[str, Callable[[Session], None]]:
    """Returns the rounds that apply to a variant, by name. The cache would evict the lists of the clients."""
    if variant.source == "cache" or variant.has_compression or variant.has_spare:
        return {}
    evicts = variant.source == "sessions"
    has_two_shards = variant.scale == 2 and variant.source != "queues" and not variant.has_standby
    rounds = {fill_memory: not evicts, downsize_replica: True, downsize_all_replicas: evicts, remove_shard: has_two_shards,
              drain_shard: has_two_shards}
    return {each.__name__: each for each, applies in rounds.items() if applies}
