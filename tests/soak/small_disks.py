"""The operator runs nodes on small disks, which fill up and are freed again. Each function enlarges the disks at the end."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Callable

from ballast import MIB, Ballast
from configurations import Variant
from machines import Machine
from mistakes import LINGER_SECONDS
from session import Session
from tarn_cluster.connection.link import NodeError

FREE_BYTES = (64 * MIB, 72 * MIB, 88 * MIB)
AMPLE_BYTES = 4096 * MIB
BATCHES_PER_POLL = 20


def _move_to_small_disk(session: Session, machine: Machine, free_bytes: int) -> None:
    """Restarts a node with its data on a disk that has so much free space."""
    session.deployment.note(f"give {machine} a disk with {free_bytes // MIB} MiB of free space")
    session.restart_when_stoppable(machine, lambda: machine.resize_disk(free_bytes))


def _write_until_outage(session: Session, backlog: Ballast) -> None:
    """Writes until the cluster has rejected writes for longer than a failover takes."""
    accepted, error = time.monotonic(), ""

    def is_down() -> bool:
        nonlocal accepted, error
        for _ in range(BATCHES_PER_POLL):
            try:
                error = backlog.add_batch()
            except NodeError as failure:
                error = str(failure)
            if error:
                return time.monotonic() - accepted > LINGER_SECONDS
            accepted = time.monotonic()
        return False
    session.deployment.wait("the backlog fills the disks", is_down)
    session.deployment.note(f"SET: {error}")


def fill_disks(session: Session) -> None:
    """Lets a backlog fill disks of unequal size, and deletes it as docs/persistence.md says. The operator does nothing
    else, so the deletion must end the outage and all findings."""
    deployment, backlog = session.deployment, Ballast(session)
    for shard in deployment.shards():
        for machine, free_bytes in zip(session.shuffled(shard), FREE_BYTES):
            _move_to_small_disk(session, machine, free_bytes)
    session.settle()
    _write_until_outage(session, backlog)
    assert not session.repairs.check(deployment.site()[0]), "check approves a cluster whose disks are full"
    backlog.delete()
    session.workload.await_progress(deployment.members, "after the backlog was deleted")
    session.settle()
    for machine in deployment.site():
        machine.resize_disk(AMPLE_BYTES)


def stop_full_replica(session: Session) -> None:
    """Restarts a replica whose disk another application has filled. Afterwards, the advice must make it catch up."""
    deployment, ballast = session.deployment, Ballast(session)
    replica = session.random.choice(deployment.fullest_shard()[1:])
    _move_to_small_disk(session, replica, FREE_BYTES[0])
    session.settle()
    foreign = replica.data / "foreign"
    deployment.note(f"fill the disk of {replica} with another file")
    with suppress(OSError), foreign.open("wb", buffering=0) as file:
        while file.write(bytes(MIB)):
            pass
    ballast.add(10 * MIB * deployment.variant.scale)
    deployment.wait(f"{replica} is stoppable", lambda: deployment.is_stoppable(replica))
    session.restart_harmlessly(replica)
    session.repairs.foreign_files[replica] = foreign
    session.settle()
    assert not foreign.exists(), f"check approves although the disk of {replica} is full"
    ballast.expect_complete("after the disk was freed")
    ballast.delete()
    replica.resize_disk(AMPLE_BYTES)


def possible(variant: Variant) -> dict[str, Callable[[Session], None]]:
    """Returns the rounds that apply to a variant, by name. The cache has no WAL."""
    if variant.source == "cache" or variant.has_compression or variant.has_spare:
        return {}
    return {each.__name__: each for each in (fill_disks, stop_full_replica)}
