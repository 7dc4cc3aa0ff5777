"""A spare stands in for a node that reboots slowly. The round takes minutes, because the cluster waits before each change."""

from __future__ import annotations

from typing import Callable

from configurations import ZONES, Variant
from machines import Machine
from mistakes import LINGER_SECONDS
from session import Session

# The cluster waits up to this long before a spare stands in, and again before it releases the spare.
PATIENCE_SECONDS = 60


def _zone(machine: Machine) -> int:
    return machine.settings.index % ZONES


def _await_patiently(session: Session, what: str, condition: Callable[[], object]) -> None:
    """Waits for a decision that the cluster delays on purpose. The operator follows no advice meanwhile."""
    session.deployment.watch(PATIENCE_SECONDS, condition)
    session.deployment.wait(what, condition)
    session.deployment.note(what)


def _lose_zone(session: Session, zone: int) -> None:
    """Kills all nodes of a zone while it has a primary. The other zones must serve all keys."""
    deployment = session.deployment
    lost = [machine for machine in deployment.members if _zone(machine) == zone]
    successor = next(machine for shard in deployment.shards() if len(shard) > 1 for machine in shard if machine in lost)
    deployment.wait(f"{successor} is a primary", lambda: successor.is_healthy("primary") or (
        deployment.ask(successor, "CLUSTER", "FAILOVER")
        and deployment.watch(LINGER_SECONDS, lambda: successor.is_healthy("primary"))))
    session.settle()
    deployment.wait("all nodes are stoppable", lambda: all(machine.is_healthy("stoppable") for machine in deployment.members))
    deployment.stop(*lost, is_clean=False)
    session.workload.await_progress([machine for machine in deployment.members if machine not in lost], f"without {lost}")
    deployment.start(*lost)
    session.settle()


def reboot_slowly(session: Session) -> None:
    """Stops a node until the spare stands in. After the reboot, the cluster must release the spare by itself, and
    survive the loss of each zone."""
    deployment = session.deployment
    spare = min(deployment.shards(), key=len)[0]

    def is_spare() -> bool:
        return [spare] in deployment.shards()
    assert is_spare(), f"the cluster has no spare: {deployment.shards()}"
    # The shard then has two nodes in the spare's zone.
    rebooted = session.random.choice([machine for machine in deployment.members if _zone(machine) != _zone(spare)])
    deployment.wait(f"{rebooted} is stoppable", lambda: deployment.is_stoppable(rebooted))
    deployment.stop(rebooted)
    _await_patiently(session, f"{spare} stands in",
                     lambda: deployment.info(spare, "replication")["role"] == "slave" and spare.is_healthy("ready"))
    deployment.start(rebooted)
    _await_patiently(session, f"{spare} is a spare again", is_spare)
    for zone in session.random.sample(range(ZONES), ZONES):
        _lose_zone(session, zone)


def possible(variant: Variant) -> dict[str, Callable[[Session], None]]:
    """Returns the rounds that apply to a variant, by name. They need zones and a write quorum."""
    applies = variant.has_spare and variant.source in ("sessions", "queues") and not variant.has_standby
    return {reboot_slowly.__name__: reboot_slowly} if applies else {}
