"""What the operator does to a healthy cluster: mistakes, and procedures of the manual.

Each function leaves all members running, and the repair to the cluster or to the advice of `check`.
"""

from __future__ import annotations

import os
import shutil
import signal
from contextlib import contextmanager
from pathlib import Path
from typing import Callable, Iterator

from configurations import Variant
from deployment import CAS, FILE_USER
from machines import STANDALONE_PORT, Machine, run
from session import Session
from tarn_cluster.connection.link import RefusedError
from workload import Loss

# How long a mistake can do harm before the operator turns to it. This exceeds the default cluster-node-timeout.
LINGER_SECONDS = 5
# The manual promises a warning about new certificates or secrets "within seconds".
REPORT_SECONDS_MAX = 30


def _snapshot(session: Session, machine: Machine) -> Path:
    """Returns a copy of the disk. It lacks the latest writes, and has a user that is now deleted."""
    number = next(session.numbers)
    login = f"user-{number}", "password"
    disk = machine.root / f"disk-{number}"
    session.administer("ACL", "SETUSER", login[0], "on", f">{login[1]}", "~*", "+@all")
    session.deployment.note(f"copy the disk of {machine} to {disk.name}")
    machine.copy_disk(disk)
    session.old_disks.setdefault(machine, []).append(disk)
    session.settle()
    session.revoke(login)
    session.workload.await_progress(session.deployment.members, "after the disk snapshot")
    return disk


def _start_in_any_order(session: Session, machines: list[Machine]) -> None:
    for machine in session.shuffled(machines):
        session.deployment.start(machine)
        session.deployment.watch(session.random.choice((0, 0, 0, 1, LINGER_SECONDS)))


def _await_report(session: Session, word: str, revert: Callable[[], object]) -> None:
    """Gives `check` time to notice a change. If it does not, the change stays for the next stop of a node."""
    deployment = session.deployment
    session.repairs.reverts[word] = revert
    deployment.watch(REPORT_SECONDS_MAX, lambda: deployment.tool("check", at=deployment.members[0])[0])


@contextmanager
def _strangers(session: Session, originals: list[Machine]) -> Iterator[list[Machine]]:
    """Yields unlisted machines with the files of members. They run for a while, and must stay out of the cluster."""
    deployment = session.deployment
    strangers = [deployment.new_machine(f"copy-{number}", machine.settings)
                 for machine, number in zip(originals, session.numbers)]
    yield strangers
    deployment.strangers = strangers
    session.workload.attach(*strangers)
    deployment.start(*strangers)
    deployment.watch(LINGER_SECONDS)
    session.workload.await_progress(deployment.members, "beside unlisted machines")
    for stranger in strangers:
        assert not stranger.is_healthy("ready"), f"the unlisted machine {stranger} is ready"
    assert session.is_one_cluster(), "an unlisted machine has joined the cluster"
    deployment.watch(LINGER_SECONDS, lambda: session.repairs.check(strangers[0]))
    deployment.stop(*strangers)
    session.workload.detach(*strangers)
    deployment.strangers = []
    for stranger in strangers:
        run("ip", "link", "delete", stranger.label)


# ---- disks ----

def restore_disk(session: Session) -> None:
    """Starts a node from a snapshot of this round or an earlier one, sometimes after a failover."""
    machine = session.victim()
    _snapshot(session, machine)
    if session.random.random() < 0.5:
        session.deployment.restart(machine)
        session.settle()
    session.stop_somehow(machine)
    disk = session.random.choice(session.old_disks[machine])
    session.deployment.note(f"restore {disk.name}")
    machine.replace_disk(disk)
    session.deployment.start(machine)


def clone_node(session: Session) -> None:
    """Starts a copy of a running machine at another address."""
    machine = session.victim()
    with _strangers(session, [machine]) as (clone,):
        clone.replace_disk(_snapshot(session, machine))


def empty_disk(session: Session) -> None:
    """Replaces a disk. A later round may bring the old one back."""
    machine = session.victim()
    _snapshot(session, machine)
    session.stop_somehow(machine)
    machine.replace_disk()
    session.deployment.start(machine)


def empty_most_disks(session: Session) -> None:
    """Leaves only one node of the home site with its data, which needs manual recovery."""
    lost = session.shuffled(session.deployment.site())
    lost.remove(session.deployment.survivor if session.deployment.survivor in lost else lost[0])
    session.workload.allow(Loss.LATEST if len(lost) == 2 else Loss.ALL)
    session.deployment.stop(*lost, is_clean=False)
    for machine in lost:
        machine.replace_disk()
    session.repairs.has_lost_nodes = True
    session.deployment.start(*lost)


def delete_cluster_directory(session: Session) -> None:
    """Leaves a node with its keys, but without its identity."""
    machine = session.victim()
    session.stop_somehow(machine)
    shutil.rmtree(machine.data / "cluster")
    session.deployment.start(machine)


def start_alone_with_keys(session: Session) -> None:
    """Deletes cluster/ during an outage, and starts that node first. It may serve until it meets its peers."""
    deployment, machine = session.deployment, session.victim()
    others = [other for other in deployment.members if other is not machine]
    session.workload.detach(machine)
    deployment.stop(machine)
    session.workload.await_progress(others, f"without {machine}")
    session.stop_somehow(*others)
    shutil.rmtree(machine.data / "cluster")
    deployment.start(machine)
    deployment.watch(LINGER_SECONDS)
    deployment.start(*others)
    deployment.wait(f"{machine} stops serving a second history",
                    lambda: not machine.is_healthy("primary") or session.is_one_cluster())
    session.workload.missed[machine] = [FILE_USER]
    session.workload.attach(machine)


def delete_wal(session: Session) -> None:
    """Deletes log/. If the server then refuses to start, docs/failures.md says to replace its disk."""
    deployment, machine = session.deployment, session.victim()
    session.stop_somehow(machine)
    shutil.rmtree(machine.data / "log", ignore_errors=not session.has_wal)
    machine.start()
    process, machine.process = machine.process, None    # It may exit.
    assert process
    deployment.wait(f"{machine} is ready or exits", lambda: process.poll() is not None or machine.is_healthy("ready"))
    machine.process = process
    if process.returncode is not None:
        machine.reap(os.EX_SOFTWARE)
        machine.replace_disk()
        deployment.start(machine)


# ---- files, addresses and names ----

def copy_configuration(session: Session) -> None:
    """Sets up a staging system with the files of production."""
    with _strangers(session, session.deployment.site()[:3]):
        pass


def _move(session: Session, machines: list[Machine]) -> None:
    """Gives stopped machines new addresses, or each other's."""
    addresses = [machine.ip for machine in machines[1:] + machines[:1]]
    swaps = len(machines) > 1 and session.random.random() < 0.5
    for machine, address in zip(machines, addresses):
        machine.set_address(address if swaps else session.deployment.network.new_address())
    session.deployment.publish_names()


def change_addresses(session: Session) -> None:
    """Restarts one machine or all at other addresses. DNS follows."""
    machines = session.random.choice(([session.victim()], session.shuffled(session.deployment.stoppable())))
    session.stop_somehow(*machines)
    _move(session, machines)
    _start_in_any_order(session, machines)


def change_names(session: Session) -> None:
    """Moves all machines to another DNS domain with a rolling restart, and then deletes the old names."""
    deployment = session.deployment
    deployment.edit(deployment.members, domain=f"domain-{next(session.numbers)}.test")
    deployment.network.names.update({machine.name: machine.ip for machine in deployment.members})
    deployment.network.publish()
    session.roll()
    deployment.publish_names()


def change_option(session: Session) -> None:
    """Changes a critical option on one node only."""
    machine = session.victim()
    option = session.random.choice(("maxmemory-policy allkeys-random", "appendfsync no", "write-quorum 3", "undo-window 1m",
                                    "min-replicas-to-write 9", "cluster-node-timeout 7000"))
    session.deployment.note(f"CONFIG SET {option} at {machine}")
    session.deployment.ask(machine, "CONFIG", "SET", *option.split())


def rename_site(session: Session) -> None:
    """Gives the home site another name, node by node. A node may refuse."""
    deployment, old_names = session.deployment, {}
    if not deployment.variant.has_standby:      # Names the site first, as docs/sites.md describes.
        for machine in deployment.members:
            deployment.edit([machine], lines=(*machine.settings.lines, f"cluster-site {deployment.home}"))
            deployment.ask(machine, "CONFIG", "SET", "cluster-site", deployment.home)
        deployment.wait("the site has its name", lambda: all(
            deployment.info(machine, "cluster").get("tarn_site_home") for machine in deployment.members))
    for machine in session.shuffled(deployment.site()):
        name = deployment.ask(machine, "CONFIG", "GET", "cluster-site")[1]
        try:
            deployment.ask(machine, "CONFIG", "SET", "cluster-site", "renamed")
            old_names[machine] = name
        except RefusedError as error:
            deployment.note(str(error))
    if old_names:
        _await_report(session, "cluster-site", lambda: [
            deployment.ask(machine, "CONFIG", "SET", "cluster-site", name) for machine, name in old_names.items()])


def restart_everything(session: Session) -> None:
    """Stops all nodes, together or in turn, and starts them in any order."""
    machines = session.shuffled(session.deployment.members)
    for _ in range(session.random.choice((0, len(machines) - 2))):
        if not session.has_quorum:
            session.workload.allow(Loss.LATEST)
        session.deployment.stop(machines.pop())
    session.stop_somehow(*machines)
    _start_in_any_order(session, session.deployment.members)


def freeze_node(session: Session) -> None:
    """Suspends a primary for longer than the node timeout, as a paused container or a debugger does."""
    deployment = session.deployment
    machine = max(session.shuffled(deployment.site()), key=lambda each: each.is_healthy("primary"))
    if not session.has_quorum:
        session.workload.allow(Loss.LATEST)
    deployment.note(f"freeze {machine}")
    machine.send(signal.SIGSTOP)
    deployment.watch(LINGER_SECONDS)
    machine.send(signal.SIGCONT)


def crash_node(session: Session) -> None:
    """Kills a server, and starts it again at once or after a failover."""
    machine = session.victim()
    if not session.has_quorum:
        session.workload.allow(Loss.LATEST)
    session.deployment.stop(machine, is_clean=False)
    session.deployment.watch(session.random.choice((0, LINGER_SECONDS)))
    session.deployment.start(machine)


def unplug_network(session: Session) -> None:
    """Disconnects some or all machines for a while. The outage must end when they are connected again."""
    deployment = session.deployment
    machines = session.shuffled(deployment.members)[session.random.randrange(len(deployment.members)):]
    if not session.has_quorum:
        session.workload.allow(Loss.LATEST)
    deployment.note(f"unplug {machines}")
    for machine in machines:
        run("ip", "link", "set", machine.label, "nomaster")
    deployment.watch(2 * LINGER_SECONDS)
    for machine in machines:
        run("ip", "link", "set", machine.label, "master", "lan")
    session.workload.await_progress(deployment.members, "after the network has returned")


# ---- secrets and certificates ----

def change_secret(session: Session) -> None:
    """Gives one node another cluster secret, in its file or at runtime, where open links hide the change."""
    deployment, machine = session.deployment, session.victim()
    right, restarts = machine.settings.secret, session.random.random() < 0.5

    def apply(secret: str) -> None:
        deployment.note(f"cluster-secret {secret} at {machine}")
        if restarts:
            deployment.edit([machine], secret=secret)
            deployment.restart(machine)
        else:
            deployment.ask(machine, "CONFIG", "SET", "cluster-secret", secret)
    apply("mistyped")
    _await_report(session, "cluster-secret", lambda: apply(right))


def rotate_secrets(session: Session) -> None:
    """Replaces the cluster secret and the password in three rolling restarts, as docs/access.md describes."""
    deployment, number = session.deployment, next(session.numbers)
    old, new = (deployment.members[0].settings.secret, deployment.password), (f"secret-{number}", f"password-{number}")
    for current, alternate in (old, new), (new, old), (new, ("", "")):
        deployment.password = current[1]
        deployment.edit(deployment.members, secret=current[0], password=current[1], alternate_secret=alternate[0],
                        alternate_password=alternate[1])
        session.roll()
    session.workload.revoked.append(("default", old[1]))


def change_certificate(session: Session) -> None:
    """Renews the certificates of one or two nodes with another CA."""
    deployment = session.deployment
    machines = session.shuffled(deployment.site())[:session.random.choice((1, 2))]
    deployment.note(f"install a certificate of another CA at {machines}")
    for machine in machines:
        deployment.install_certificate(machine, CAS[deployment.ca == CAS[0]])
    _await_report(session, "certificate", lambda: [deployment.install_certificate(each, deployment.ca) for each in machines])


def rotate_ca(session: Session) -> None:
    """Replaces the CA in the three steps of docs/access.md."""
    deployment = session.deployment
    old, deployment.ca = deployment.ca, CAS[deployment.ca == CAS[0]]
    for ca, trusts_both in (old, True), (deployment.ca, True), (deployment.ca, False):
        for machine in session.shuffled(deployment.members):
            deployment.install_certificate(machine, ca, trusts_both)
            deployment.ask(machine, "CONFIG", "SET", *deployment.ask(machine, "CONFIG", "GET", "tls-cert-file"))


# ---- sites ----

def switch_sites(session: Session) -> None:
    """Exchanges the roles of the sites."""
    deployment, asked = session.deployment, session.victim()
    deployment.home = deployment.site(is_home=False)[0].settings.site
    deployment.wait("the switchover succeeds", lambda: deployment.tool("site", "switch", deployment.home, at=asked)[0] == 0)


def promote_standby(session: Session, moves: bool = False) -> None:
    """Loses the home site, follows the advice at the standby site, and then starts the old site with its data."""
    deployment = session.deployment
    lost, standby = deployment.site(), deployment.site(is_home=False)
    session.workload.allow(Loss.LATEST)
    deployment.stop(*lost, is_clean=False)
    if moves:
        deployment.stop(*standby)
        _move(session, standby)
    deployment.start(*(machine for machine in standby if not machine.process))
    deployment.home = standby[0].settings.site
    session.repairs.has_lost_nodes = True
    deployment.wait("the standby site is promoted", lambda: any(machine.is_healthy("primary") for machine in standby)
                    or session.repairs.check(standby[0]))
    session.repairs.finish()
    session.workload.await_progress(standby, "after the promotion")
    _start_in_any_order(session, lost)


def promote_moved_standby(session: Session) -> None:
    """Promotes a standby site whose addresses have changed since the home site was lost."""
    promote_standby(session, moves=True)


def throttle_standby(session: Session) -> None:
    """Writes a value that needs several node timeouts to reach the standby site."""
    deployment = session.deployment
    standby = deployment.site(is_home=False)
    for machine in standby:
        run("tc", "qdisc", "add", "dev", machine.label, "root", "tbf", "rate", "4mbit", "burst", "16kb", "latency", "100ms")
    with deployment.connect(deployment.site()[0], STANDALONE_PORT) as wire:
        wire.ask_in_turn([("AUTH", deployment.password), ("SET", "large", session.random.randbytes(4 << 20)), ("DEL", "large")])
        deployment.wait("the large value reaches the standby site", lambda: wire.ask("WAITSTANDBY", 500) == 1)
    for machine in standby:
        run("tc", "qdisc", "delete", "dev", machine.label, "root")


def possible(variant: Variant) -> dict[str, Callable[[Session], None]]:
    """Returns the mistakes that apply to a variant, by name."""
    mistakes = [restore_disk, clone_node, empty_disk, empty_most_disks, delete_cluster_directory, start_alone_with_keys,
                delete_wal, copy_configuration, change_addresses, change_names, change_option, restart_everything,
                rename_site, freeze_node, crash_node, unplug_network, change_secret, rotate_secrets]
    if variant.has_tls:
        mistakes += change_certificate, rotate_ca
    if variant.has_standby:
        mistakes += switch_sites, promote_standby, promote_moved_standby, throttle_standby
    return {mistake.__name__: mistake for mistake in mistakes}
