"""The advice of `check` about slots, redundancy, disks, memory and configuration."""

import errno
import re
import struct
import socket
from pathlib import Path
from typing import List

import advice
from advice import Machine, covers, eventually
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import Access, Address, Link
from tarn_cluster.model.fence import Fence, Stage
from tarn_cluster.model.slots import slot_of
from tarn_cluster.planning.check.trouble import Trouble

COLD = ("maxmemory 16mb", "cold-size-max 1gb")
LARGE = b"x" * 20000


class Slots(advice.Scenarios):
    """Interrupted changes of slot ownership."""

    @covers(Trouble.UNOWNED_SLOTS)
    def a_slot_with_keys_has_no_owner(self) -> None:
        self.create(3)[0].ask("CLUSTER", "DELSLOTS", slot_of(b"key:1"))
        self.follow()

    @covers(Trouble.OWNERS_DIFFER)
    def a_redis_primary_has_dropped_a_slot(self) -> None:
        self.program = REDIS_SERVER
        self.create(3)[0].ask("CLUSTER", "DELSLOTS", slot_of(b"key:1"))
        self.follow()

    @covers(Trouble.OWNERS_DIFFER)
    def a_node_has_missed_a_failover(self) -> None:
        _, heir, isolated = self.create(3)
        isolated.start("cluster-secret wrong")
        eventually(lambda: heir.row().slots or heir.ask("CLUSTER", "FAILOVER"))
        self.follow("cluster bus port", lambda: isolated.start("cluster-secret right"))

    @covers(Trouble.MIGRATION_UNFINISHED, nodes=4)
    def a_migration_is_interrupted(self) -> None:
        source, _, target, _ = self.create(4, shards=2)
        self.write("{b}")
        target.ask("CLUSTER", "SETSLOT", slot_of(b"b"), "IMPORTING", source.row().id)
        source.ask("CLUSTER", "SETSLOT", slot_of(b"b"), "MIGRATING", target.row().id)
        source.ask("MIGRATE", *target.address, "{b}:1", 0, 60000)
        self.follow()

    @covers(Trouble.MIGRATION_RETRIED, nodes=4)
    def a_migration_cannot_reach_its_target(self) -> None:
        source, _, target, _ = self.create(4, shards=2)
        source.ask("CONFIG", "SET", "cluster-secret", "wrong")
        target.ask("CLUSTER", "MIGRATION", "IMPORT", 0, 4000)
        self.follow("check the server logs", lambda: source.ask("CONFIG", "SET", "cluster-secret", "right"))
        self.assertIn("Migration ", source.log())
        eventually(lambda: 4000 in target.row().slots)

    @covers(Trouble.WRITES_DISABLED)
    def move_from_redis_is_killed_before_the_cutover(self) -> None:
        for node in self.create(3, "min-replicas-max-lag 77"):
            with node.link() as link:
                Fence.read(link).write(link, Stage.CLOSED)
        self.follow("stay on this cluster")
        self.assertEqual(self.asked.ask("CONFIG", "GET", "min-replicas-max-lag")[1], b"77")

    @covers(Trouble.STRANDED_KEYS, nodes=6)
    def a_shard_has_keys_of_an_unsharded_database(self) -> None:
        thief, *_, owner, replica = self.create(6, shards=3)

        def write(node: Machine, key: str) -> bool:
            with node.link() as link:
                link.ask_in_turn([("CLIENT", "CAPA", "databases"), ("SELECT", 1), ("SET", key, 1), ("WAIT", 1, 0)])
            return True
        eventually(lambda: write(owner, "old") and thief.info("tarn_cluster_voters") == "5")
        self.lose(owner, replica)
        # redis-cli --cluster fix takes slots from a failed shard in this way.
        with thief.link() as link:
            eventually(lambda: link.ask_together([("CLUSTER", "DELSLOTS", 16383), ("CLUSTER", "ADDSLOTS", 16383)]) or True)
        owner.start()
        replica.start()
        eventually(lambda: write(thief, "new") and self._is_one_cluster())
        self.follow("merge the keys", values={"FILE": f"{self.folder}/keys.rdb"})
        eventually(lambda: "keys=2," in owner.info("db1"))


class Redundancy(advice.Scenarios):
    """Clusters that would not survive a failure."""

    def create_in_zones(self, zones: str, shards: int = 1) -> List[Machine]:
        for zone in zones:
            self.start(f"availability-zone {zone}")
        return self.create(len(zones), "availability-zone new", shards=shards)

    @covers(Trouble.NO_REPLICA, nodes=1)
    def a_single_node(self) -> None:
        self.create(1)
        self.follow()
        self.regrow()

    @covers(Trouble.FEW_VOTERS, nodes=2)
    def two_nodes(self) -> None:
        self.create(2, "write-quorum 2")
        self.follow()

    @covers(Trouble.VOTERS_TOGETHER)
    def two_zones(self) -> None:
        self.create_in_zones("aab")
        self.follow("third zone")

    @covers(Trouble.NO_SUCCESSOR)
    def no_replica_may_take_over(self) -> None:
        self.create(3, "cluster-replica-no-failover yes")
        self.follow()

    @covers(Trouble.COPIES_TOGETHER, nodes=4)
    def a_shard_is_in_one_zone(self) -> None:
        for node, zone in zip(self.create_in_zones("abcd", shards=2), "aabc"):
            node.ask("CONFIG", "SET", "availability-zone", zone)
        self.follow("heal")

    @covers(Trouble.COPIES_TOGETHER, nodes=1)
    def four_copies_are_in_three_zones(self) -> None:
        nodes = self.create(4, "write-quorum 2")
        for node, zone in zip(nodes, "abca"):
            node.ask("CONFIG", "SET", "availability-zone", zone)
        self.assertNotIn(" add ", self.advice(f"remove {nodes[3]}"))
        self.follow("remove")
        nodes[3].kill()

    @covers(Trouble.COPIES_TOGETHER, nodes=1)
    def a_shard_without_slots_has_two_copies_in_one_zone(self) -> None:
        first = self.create(3, "write-quorum 2")
        for node, zone in zip(first, "abc"):
            node.ask("CONFIG", "SET", "availability-zone", zone)
        primary, *replicas = (self.start(f"availability-zone {zone}") for zone in "aba")
        for node in (primary, *replicas):
            first[0].ask("CLUSTER", "MEET", "127.0.0.1", node.address.port)
        for node in replicas:
            eventually(lambda node=node: node.ask("CLUSTER", "REPLICATE", primary.row().id))
        eventually(lambda: f"one zone would stop a shard ({primary})" in first[0].info("tarn_cluster_weakness"))
        self.assertIn(f"{primary} would stop with zone a", self.tool("rebalance", "--node", primary, "--dry-run"))
        self.config = (*self.config, "availability-zone c")
        self.follow(f"remove {replicas[1]}")
        replicas[1].kill()

    def test_a_node_with_an_endless_script_is_not_to_be_restarted(self) -> None:
        first, second = self.create(2, "busy-reply-threshold 50", "cluster-node-timeout 60000", shards=2)
        with socket.create_connection(first.address) as client:
            client.sendall(b'EVAL "while true do end" 0\r\n')
            self.run_line(self.advice("SCRIPT KILL", Trouble.NODE_UNREACHABLE, second), {})
            self.assertIn(b"killed", client.recv(200))

    @covers(Trouble.FILE_INVALID, nodes=1)
    def a_config_file_has_a_mistake(self) -> None:
        path = Path(self.create(3)[0].directory + ".conf")
        good = path.read_bytes()
        path.write_bytes(good + b"maxmemroy 1gb\n")
        self.follow("--check-config", lambda: path.write_bytes(good))

    def test_the_advice_for_a_hidden_line_ends_its_note(self) -> None:
        nodes = self.create(3, "cluster-shared-config yes", "maxmemory 1gb", "user app on >secret +get ~*")
        node = nodes[0]
        self.tool("config", "set", "maxmemory", "1gb", "maxmemory-policy", "allkeys-lru", "--node", node, "--yes")
        self.assertNotIn("hide", self.check(node)[0])
        with open(node.directory + ".conf", "a", encoding="utf-8") as file:
            file.write("maxmemory 2gb\n")
        self.assertIn(f"hide these settings in the configuration of {node}: maxmemory\n", self.check(node)[0])
        self.tool("users", "set", "app", "+set", "--node", node, "--yes")
        said = self.check(node)[0]
        self.assertIn(f"of {node}: maxmemory, user app\n", said)
        for phrase, name in (("of an option", "maxmemory"), ("of a user", "app")):
            self.run_line(next(line for line in said.splitlines() if phrase in line), {"NAME": name})
        self.assertNotIn("hide", self.tool("check", "--node", node))


class Resources(advice.Scenarios):
    """Disks, memory and clocks."""

    def faulty_replica(self, *config: str) -> Machine:
        self.enable_faults()
        return self.create(3, *config)[2]

    @covers(Trouble.LOADING, nodes=2)
    def a_node_loads_slowly(self) -> None:
        node = self.faulty_replica()
        self.write("large", 200, LARGE)
        self.verify()
        node.kill()
        node.faults.path_part, node.faults.read.delay_us = b"/log/", 900_000
        node.start(waits=False)
        eventually(lambda: node.info("loading") == "1")
        node.faults.read.stall, node.faults.read.delay_us = True, 0
        self.advice("wait")
        self.assertIn("is loading", self.tool("recover", "--node", self.asked, "--yes", status=69))
        self.follow("wait", lambda: setattr(node.faults.read, "stall", False))

    @covers(Trouble.DISK_FAILS)
    def the_wal_cannot_be_written(self) -> None:
        faults = self.faulty_replica().faults
        faults.path_part, faults.write.error = b"/log/", errno.EIO
        self.write("more")
        self.follow("its disk", lambda: setattr(faults.write, "error", 0))

    @covers(Trouble.DISK_FAILS)
    def a_snapshot_has_failed(self) -> None:
        node = self.faulty_replica()
        node.faults.directory.error = errno.EIO
        node.ask("BGSAVE")
        self.follow("BGSAVE", lambda: setattr(node.faults.directory, "error", 0))

    @covers(Trouble.SYNC_UNSAVED)
    def a_full_sync_cannot_be_saved(self) -> None:
        self.enable_faults()
        primary, node = self.create(2)[0], self.start()
        node.faults.path_part, node.faults.directory.error = b".snapshot", errno.EIO
        primary.ask("CLUSTER", "MEET", node.address.host, node.address.port)
        eventually(lambda: node.ask("CLUSTER", "REPLICATE", primary.row().id))
        eventually(lambda: f"not in sync yet ({node.address})" in self.check(primary)[0])
        self.follow("its disk", lambda: setattr(node.faults.directory, "error", 0))

    @covers(Trouble.DISK_HANGS, nodes=2)    # The hung node rejects INFO.
    def a_disk_does_not_respond(self) -> None:
        faults = self.faulty_replica("appendfsync always").faults
        faults.path_part, faults.sync.stall = b"/log/", True
        self.write("more")
        self.follow("its disk", lambda: setattr(faults.sync, "stall", False))

    @covers(Trouble.DISK_LOW)
    def a_disk_has_no_free_space(self) -> None:
        faults = self.faulty_replica().faults
        faults.is_full = True
        self.follow("free up disk space", lambda: setattr(faults, "is_full", False))

    @covers(Trouble.DISK_FULL)
    def the_wal_reaches_its_limit(self) -> None:
        self.enable_faults()
        nodes = self.create(3)
        self.write("large", 100, LARGE)
        for node in nodes:      # A snapshot would shorten the WAL.
            node.faults.path_part, node.faults.write.stall = b"snap", True
            node.ask("CONFIG", "SET", "log-size-max", "1mb")
        self.follow("log-size-max", values={"SIZE": "1gb"})
        eventually(lambda: all(node.info("tarn_log_is_at_max") == "0" for node in nodes))
        for node in nodes:
            node.faults.write.stall = False

    @covers(Trouble.OTHER_WARNING)
    def the_raft_log_cannot_be_written(self) -> None:
        node = self.faulty_replica()
        node.faults.write.error = node.faults.sync.error = errno.EIO
        self.running[1].ask("CONFIG", "SET", "cluster-replica-no-failover", "yes")

        def repair() -> None:
            node.faults.write.error = node.faults.sync.error = 0
        self.follow(f"disk and the server log of {node}", repair)

    @covers(Trouble.CLOCKS_DIFFER)
    def a_clock_is_ahead(self) -> None:
        faults = self.faulty_replica().faults
        faults.clock_offset_seconds = 60
        self.follow("synchronize the clocks", lambda: setattr(faults, "clock_offset_seconds", 0))

    def fill_memory(self) -> None:
        primary = self.create(3, "write-quorum 2")[0]
        self.write("large", 1200, LARGE)
        self.tool("config", "set", "maxmemory", "32mb", "--node", primary, "--yes")

    @covers(Trouble.MEMORY_LOW)
    def full_memory_gets_a_higher_limit(self) -> None:
        self.fill_memory()
        self.follow("raise the limit", values={"SIZE": "1gb"})

    @covers(Trouble.MEMORY_LOW)
    def full_memory_gets_another_shard(self) -> None:
        self.fill_memory()
        self.follow("add a shard")

    @covers(Trouble.COLD_LOW)
    def tiered_storage_is_full(self) -> None:
        self.create(3, *COLD)
        self.write("large", 1200, LARGE)
        self.tool("config", "set", "cold-size-max", "8mb", "--node", self.asked, "--yes")
        self.follow("raise the limit", values={"SIZE": "1gb"})

    @covers(Trouble.COLD_MISSING)
    def a_replica_lacks_tiered_storage(self) -> None:
        self.create(3, *COLD)[2].start("cold-size-max 0")
        self.write("large", 1200, LARGE)
        self.follow(values={"SIZE": "1gb"})

    @covers(Trouble.COMPRESSION_MISSING)
    def a_replica_lacks_compression(self) -> None:
        self.create(3, "maxmemory 16mb", "maxmemory-policy allkeys-lru", "value-compression yes")[2].start("value-compression no")
        self.write("large", 1200, LARGE)
        self.follow()

    @covers(Trouble.COLD_FAILS)
    def tiered_storage_cannot_be_written(self) -> None:
        faults = self.faulty_replica(*COLD).faults
        faults.path_part, faults.write.error = b".cold", errno.EIO
        self.write("large", 1200, LARGE)
        self.follow("its disk", lambda: setattr(faults.write, "error", 0))


class Configuration(advice.Scenarios):
    """Settings, and the standalone port."""

    @covers(Trouble.SETTING_DIFFERS)
    def an_option_differs(self) -> None:
        self.create(3)[1].ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        self.follow("noeviction")

    @covers(Trouble.SETTING_DIFFERS)
    def one_node_has_other_users(self) -> None:
        node = self.create(3)[1]
        for name, phrase in (("new", "is new"), ("old", "was deleted")):
            node.ask("ACL", "SETUSER", name, "on", ">sesame")
            self.follow(phrase)
        self.assertEqual(self.asked.ask("ACL", "USERS"), [b"default", b"new"])

    @covers(Trouble.UNREADABLE_SETTING_DIFFERS)
    def a_restricted_user_runs_check(self) -> None:
        self.create(3, "user watcher on nopass +@all -config -acl")[1].ask("CONFIG", "SET", "appendfsync", "no")
        self.login = ("--user", "watcher")
        self.run_line(re.findall(".* config set .*", self.follow(values={"ADMIN": "default"}))[0], {})

    @covers(Trouble.PORT_MISSING)
    def a_node_lacks_the_standalone_port(self) -> None:
        for _ in range(2):
            self.start(f"cluster-standalone-port {port_pick()}")
        node = self.start()
        self.create(3)
        self.follow("with that option", lambda: node.start(f"cluster-standalone-port {port_pick()}"))

    @covers(Trouble.FORWARDING_REFUSED)
    def an_entry_node_cannot_authenticate(self) -> None:
        ports = {self.start(f"cluster-standalone-port {port}"): port for port in (port_pick() for _ in range(3))}
        entry = self.create(3)[2]
        entry.ask("CONFIG", "SET", "cluster-secret", "wrong")
        client = Link(Address("127.0.0.1", ports[entry]), Access(), advice.PATIENCE_SECONDS)
        self.addCleanup(client.close)
        client.ask_each([("GET", "key:1")])
        self.follow("same secret")
        eventually(lambda: client.ask("GET", "key:1"))

    @covers(Trouble.TRANSACTION_STUCK, nodes=4)
    def a_deciding_shard_is_lost(self) -> None:
        node, *_, decider, replica = self.create(6, "cluster-require-full-coverage no", shards=3)
        eventually(lambda: node.info("tarn_cluster_voters") == "5")
        self.tool("backup", f"{self.folder}/backup", "--node", node)
        name = b"p" + bytes.fromhex(decider.ask("CLUSTER", "MYSHARDID").decode()) + struct.pack("<QQH", 1, 1, 16383)
        self.lose(decider, replica)
        # A part that was prepared long ago, and that only the lost shard can decide.
        eventually(lambda: node.ask("DEBUG", "RECORD", 0, name, struct.pack("<QIHH", 1, 0, 1, 0)))
        self.run_line(re.findall("To restore.*", self.follow("permanently lost"))[0], {"DIR": f"{self.folder}/backup"})
