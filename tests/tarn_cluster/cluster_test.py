"""utils/tarn-cluster on clusters of real nodes, of Tarn and of redis-server, while a client writes."""

import binascii
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
import unittest

from compat.cluster import Node, serves, wait_until
from compat.resp import Connection
from compat.server import REDIS_SERVER, port_pick
from tarn_cluster.connection.link import Access, Address, Link, NodeError, Refusal

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
SLOTS = 16384
KEYS_MIN = 2000
KEYS = 500
OPEN_SLOT = 77
PATIENCE_SECONDS = 60
PAUSE_SECONDS = 0.01
WRITE_INTERVAL_SECONDS = 0.002
CHECK_INTERVAL_SECONDS = 1  # each start of the tool takes about half a second of CPU time
HOUR_MS = 3600000
LARGE_BYTES = 10000
# An RDB file with a = x in database 0, and b = y in database 1; without a checksum.
TWO_DATABASES = b"REDIS0009\xfe\x00\x00\x01a\x01x\xfe\x01\x00\x01b\x01y\xff" + bytes(8)
TARN_SERVER = os.environ.get("TARN_SERVER", os.path.join(TOP, "build", "test", "tarn-server"))
WRITER_SECONDS_MAX = 600
LATER_SERVERS = os.environ.get("LATER_SERVERS", "").split()


class Client:
    """Goes where the nodes send it. redis-py 4.3 fails at an ASK for a node that is new."""

    def __init__(self, port, access=Access()):
        self.access = access
        self.first = Address("127.0.0.1", port)
        self.owners = {}
        self.links = {}

    def ask(self, *words):
        """The answer to a command on words[1], or None after a minute of errors."""
        slot = binascii.crc_hqx(words[1].encode(), 0) % SLOTS
        address, commands = self.owners.get(slot, self.first), [words]
        deadline = time.monotonic() + PATIENCE_SECONDS
        while time.monotonic() < deadline:
            link = self.links.setdefault(address, Link(address, self.access))
            answer = None
            try:
                answer = link.ask_each(commands)[-1]
            except NodeError:
                pass
            if answer is not None and not isinstance(answer, Refusal):
                return answer
            kind, _, place = (str(answer) + "  ").split(" ")[:3]
            address, commands = self.first, [words]
            if kind == "MOVED":
                address = self.owners[slot] = Address.parse(place)
            elif kind == "ASK":
                address, commands = Address.parse(place), [("ASKING",), words]
            else:
                time.sleep(PAUSE_SECONDS)
        return None


class Writer(threading.Thread):
    """Writes ever larger numbers to keys in turns, and repeats what was not acknowledged."""

    def __init__(self, port, access=Access(), keys=KEYS_MIN):
        super().__init__()
        self.keys = keys
        self.client = Client(port, access)
        self.count = 0
        self.last = {}          # key -> the value that was acknowledged last
        self.wanted = threading.Event()
        self.ending = False
        self.start()

    def run(self):
        """Fills the keys at full speed. Later writes are paced, so that the writer does not occupy a core."""
        while not self.ending:
            key = "key:%d" % (self.count % self.keys)
            if self.client.ask("SET", key, self.count) == b"OK":
                self.last[key] = self.count
                self.count += 1
            if self.count >= self.keys:
                self.wanted.set()
                time.sleep(WRITE_INTERVAL_SECONDS)

    def end(self):
        self.ending = True
        self.join()


class Tool(unittest.TestCase):
    """Tests of one kind of server; the subclasses below name it."""

    program = ""

    def setUp(self):
        self.nodes = []

    def tearDown(self):
        for node in self.nodes:
            node.kill()

    def start(self, count, options=""):
        """Addresses of so many new nodes."""
        new = [Node(self.program, options=options) for _ in range(count)]
        self.nodes += new
        return [node.address for node in new]

    def tool(self, *words, status=0, limits=""):
        """What it prints; it must end with this exit code. Limits are options of prlimit."""
        done = subprocess.run(["prlimit", *limits.split(), os.path.join(TOP, "utils", "tarn-cluster"),
                               *map(str, words)], check=False,
                              env={**os.environ, "TARN_NODE": self.nodes[-1].address, "TARN_SERVER": TARN_SERVER},
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              universal_newlines=True)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def status(self):
        """The members by address."""
        return {member["address"]: member for member in json.loads(self.tool("status", "--json"))["members"]}

    def findings(self):
        """What is wrong, which `check` prints, in one text."""
        return "\n".join(finding["text"] for finding in json.loads(self.tool("status", "--json"))["findings"])

    def becomes_well(self):
        """In redis-server, what nodes say changes by gossip."""
        def is_well():
            status = subprocess.run([os.path.join(TOP, "utils", "tarn-cluster"), "check"], check=False,
                                    env={**os.environ, "TARN_NODE": self.nodes[-1].address},
                                    stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).returncode
            time.sleep(0 if status == 0 else CHECK_INTERVAL_SECONDS)
            return status == 0
        wait_until("tarn-cluster check finds nothing", is_well)

    def is_whole(self, copy):
        """A replica has all that its primary has."""
        wait_until("the replica is whole", lambda: b"master_link_status:up" in copy.ask("INFO", "replication"))

    def test_grows_and_shrinks_without_losing_an_acknowledged_write(self):
        addresses = self.start(6)
        self.tool("create", *addresses, "--replicas", 1, "--yes")
        self.becomes_well()
        writer = Writer(self.nodes[5].port)
        try:
            self.assertTrue(writer.wanted.wait(WRITER_SECONDS_MAX))
            new, copy = self.start(2)
            self.nodes.insert(0, self.nodes.pop())
            self.nodes.insert(0, self.nodes.pop())
            self.tool("add", new, "--yes", "--dry-run")
            self.assertNotIn(new, self.status())
            self.tool("add", new, "--yes")
            self.tool("add", copy, "--as-replica-of", new, "--yes")
            members = self.status()
            self.assertEqual(len(_slots(members[new])), SLOTS // 4)
            self.assertEqual(members[copy]["shard"], members[new]["id"])
            self.becomes_well()
            self.tool("remove", addresses[0], "--yes")
            members = self.status()
            self.assertNotIn(addresses[0], members)
            owned = [len(_slots(member)) for member in members.values() if member["slots"]]
            self.assertEqual(sum(owned), SLOTS)
            self.assertLessEqual(max(owned) - min(owned), 2)
            self.becomes_well()
            # A node that left can come back.
            self.tool("add", addresses[0], "--yes")
            self.assertEqual(len(_slots(self.status()[addresses[0]])), SLOTS // 4)
        finally:
            writer.end()
        self.assertEqual(len(writer.last), KEYS_MIN)
        for key, number in writer.last.items():
            # The last write of all may have been done without an answer.
            self.assertGreaterEqual(int(writer.client.ask("GET", key) or -1), number, key)

    def test_create_goes_on_where_it_was_killed(self):
        addresses = self.start(4)
        first, second = self.nodes[:2]
        words = "create", *addresses, "--replicas", 1, "--yes"
        first.ask("CLUSTER", "MEET", "127.0.0.1", second.port)
        wait_until("two nodes have met", lambda: second.id in first.nodes() and first.id in second.nodes())
        second.ask("CLUSTER", "ADDSLOTSRANGE", SLOTS // 2, SLOTS - 1)
        self.assertIn("already has different slots", self.tool("create", *addresses, "--yes", status=69))
        self.assertIn("already in a cluster", self.tool("create", *addresses[1:], "--yes", status=69))
        self.assertIn("interrupted", self.tool(*words))
        self.assertEqual(sorted(len(_slots(member)) for member in self.status().values()),
                         [0, 0, SLOTS // 2, SLOTS // 2])
        self.assertIn("already in a cluster", self.tool(*words, status=69))

    def test_heals_what_an_interrupted_run_left(self):
        addresses = self.start(3)
        self.tool("create", *addresses, "--yes")
        source, target = self.nodes[:2]
        source.ask("SET", "{78296}a", "1")
        source.ask("SET", "{78296}b", "2")
        self.assertEqual(source.ask("CLUSTER", "KEYSLOT", "{78296}"), str(OPEN_SLOT).encode())
        target.ask("CLUSTER", "SETSLOT", OPEN_SLOT, "IMPORTING", source.id)
        source.ask("CLUSTER", "SETSLOT", OPEN_SLOT, "MIGRATING", target.id)
        source.ask("MIGRATE", "127.0.0.1", target.port, "{78296}a", 0, 60000)
        free = int(source.ask("CLUSTER", "KEYSLOT", "free"))
        # The owner first, which would tell the others of redis-server that it still has the slot.
        for node in sorted(self.nodes, key=lambda node: not serves(node, free)):
            node.ask("CLUSTER", "DELSLOTS", free)
        self.assertIn("tarn-cluster heal", self.tool("check", status=1))
        # To take back the marks first would hide the key that has moved.
        self.assertNotIn("clears the stale", self.tool("heal", "--yes"))
        self.assertEqual(target.ask("GET", "{78296}a"), b"1")
        self.assertEqual(target.ask("GET", "{78296}b"), b"2")
        wait_until("no slot is open", lambda: "slot" not in self.findings())
        self.assertEqual(sum(len(_slots(member)) for member in self.status().values()), SLOTS)

    def test_an_interrupted_move_leaves_no_slot_open(self):
        addresses = self.start(3)
        self.tool("create", *addresses, "--yes")
        words = [os.path.join(TOP, "utils", "tarn-cluster"), "drain", addresses[0], "--yes", "--key-by-key"]
        with subprocess.Popen(words, env={**os.environ, "TARN_NODE": addresses[1]}, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as moving:
            wait_until("some slots have moved",
                       lambda: 0 < self.nodes[0].slots() < SLOTS // 3 or moving.poll() is not None)
            moving.send_signal(signal.SIGINT)
            said = moving.communicate()[0]
        left = self.nodes[0].slots()
        # All may have moved before it was interrupted.
        self.assertIn(moving.returncode, (1,) if left else (0, 130), said)
        self.assertEqual("Not moved" in said, bool(left))
        self.assertNotIn("in part", self.tool("check", status=1))
        self.tool("drain", addresses[0], "--yes")
        self.assertEqual(self.status()[addresses[0]]["slots"], "")

    def test_replaces_a_node_that_is_gone(self):
        addresses = self.start(4)
        self.tool("create", *addresses[:3], "--yes")
        self.nodes.append(self.nodes.pop(2))
        lost = self.nodes.pop(0)
        lost.ask("CONFIG", "SET", "requirepass", "another")
        self.assertIn("can still reach it", self.tool("replace", lost.address, addresses[3], "--yes", status=69))
        lost.kill()
        wait_until("the others miss it", lambda: "slots down" in self.findings())
        self.tool("replace", lost.address, addresses[3], "--yes")
        members = self.status()
        self.assertNotIn(lost.address, members)
        self.assertEqual(len(_slots(members[addresses[3]])), SLOTS // 3)
        wait_until("the cluster serves all slots",
                   lambda: b"cluster_state:ok" in self.nodes[0].ask("CLUSTER", "INFO"))

    def test_a_backup_is_restored_into_a_cluster_of_another_size(self):
        # redis-server would wait five seconds for more replicas.
        self.start(4, "repl-diskless-sync-delay 0\n")
        self.tool("create", *(node.address for node in self.nodes), "--replicas", 1, "--yes")
        for copy in self.nodes[2:]:
            self.is_whole(copy)
        client = Client(self.nodes[0].port)
        expiry_ms = int(time.time() * 1000) + HOUR_MS
        for i in range(KEYS):
            self.assertEqual(client.ask("SET", "key:%d" % i, i, "PXAT", expiry_ms), b"OK")
        self.assertEqual(client.ask("HSET", "{hash}", "field", "x" * LARGE_BYTES), 1)
        with tempfile.TemporaryDirectory() as top:
            folder = os.path.join(top, "backup")
            self.assertIn("cannot write", self.tool("backup", folder, status=69, limits="--fsize=1024"))
            self.assertEqual(os.listdir(top), [])
            # What a run that was killed left.
            os.mkdir(folder + ".partial")
            with open(os.path.join(folder + ".partial", "shard-9.rdb"), "wb"):
                pass
            said = self.tool("backup", folder)
            for copy in self.nodes[2:]:
                self.assertIn("8,192 slots from %s\n" % copy.address, said)
            self.assertIn("already exists", self.tool("backup", folder, status=69))
            self.assertEqual(sorted(os.listdir(folder)), ["cluster.json", "config.json", "shard-1.rdb", "shard-2.rdb"])

            self.tool("create", *self.start(1), "--yes")
            target = Link(Address("127.0.0.1", self.nodes[-1].port), Access())
            target.ask("SET", "key:7", "newer")
            self.assertIn("about", self.tool("restore", folder, "--dry-run"))
            self.assertEqual(target.ask("DBSIZE"), 1)
            said = self.tool("restore", folder, "--yes")
            self.assertIn("500 keys restored", said)
            self.assertIn("Kept 1 key that already existed in the cluster:\n    key:7\n", said)
            self.assertEqual(target.ask("HSTRLEN", "{hash}", "field"), LARGE_BYTES)
            self.assertEqual(target.ask("DBSIZE"), KEYS + 1)
            for i in range(0, KEYS, 50):
                self.assertEqual(target.ask("GET", "key:%d" % i), b"%d" % i)
                self.assertEqual(target.ask("PEXPIRETIME", "key:%d" % i), expiry_ms)
            self.assertEqual(target.ask("PTTL", "{hash}"), -1)
            self.assertEqual(target.ask("GET", "key:7"), b"newer")
            # MIGRATE of redis-server would make expiries later, whatever the cluster.
            self.tool("restore", folder, "--yes", "--replace", "--server", REDIS_SERVER)
            self.assertEqual({target.ask("PEXPIRETIME", "key:%d" % i) for i in range(0, KEYS, 7)}, {expiry_ms})
            self.assertEqual(target.ask("GET", "key:7"), b"7")
            single = os.path.join(top, "single.rdb")
            with open(single, "wb") as file:
                file.write(TWO_DATABASES)
            self.assertIn("2 keys restored" if self.program == TARN_SERVER else "1 key of database 1",
                          self.tool("restore", single, "--yes", status=int(self.program != TARN_SERVER)))
            self.assertEqual((target.ask("GET", "a"), target.ask("GET", "b")), (b"x", None))
            # One file has copies of keys whose slots its shard did not own, as during an atomic move.
            with open(os.path.join(folder, "cluster.json"), "r+", encoding="utf-8") as file:
                facts = json.load(file)
                low, high = sorted(facts["shards"], key=lambda shard: shard["slots"])
                high["slots"] = low["slots"]
                file.seek(0)
                json.dump(facts, file)
                file.truncate()
            target.ask("FLUSHALL")
            self.tool("restore", folder, "--yes")
            self.assertEqual(target.ask("DBSIZE"), low["keys_about"])
            with open(os.path.join(folder, "shard-2.rdb"), "r+b") as file:
                file.truncate(LARGE_BYTES // 2)
            self.assertIn("is damaged", self.tool("restore", folder, "--yes", status=69))
            target.close()

    def test_names_what_is_wrong(self):
        first, second = self.start(2)
        self.assertIn("not a valid address", self.tool("add", "nonsense", status=64))
        self.tool("create", first, "--yes")
        self.nodes.insert(0, self.nodes.pop())
        self.nodes[0].ask("CLUSTER", "ADDSLOTS", 1)
        self.assertIn("already owns 1 slot", self.tool("add", second, "--yes", status=69))
        self.assertIn("does not answer", self.tool("status", "--node", "127.0.0.1:1", status=69))
        self.assertIn("matches no node", self.tool("drain", "nobody", status=69))
        reader, writer = os.pipe()
        os.close(reader)
        piped = subprocess.run([os.path.join(TOP, "utils", "tarn-cluster"), "status", "--node", first],
                               check=False, stdout=writer)
        os.close(writer)
        self.assertEqual(piped.returncode, 141)
        if self.program == REDIS_SERVER:
            self.assertIn("per-slot load is not available", self.tool("rebalance", "--by", "operations", status=69))


class TarnTest(Tool):
    """Clusters of Tarn."""

    program = TARN_SERVER

    def test_heals_shards_that_have_all_copies_in_one_zone(self):
        addresses = [*self.start(2, "availability-zone east"), *self.start(2, "availability-zone west")]
        self.tool("create", *addresses, "--replicas", 1, "--yes")
        members = self.status()
        primaries = {members[node.address]["zone"]: node for node in self.nodes if members[node.address]["slots"]}
        for node in self.nodes:
            member = members[node.address]
            if not member["slots"]:
                self.assertEqual(node.ask("CLUSTER", "REPLICATE", primaries[member["zone"]].id), b"OK")
        wait_until("both zones are found", lambda: self.findings().count("would stop with zone") == 2)
        self.assertIn("tarn-cluster heal", self.tool("check", status=1))
        self.assertIn("to spread the shards", self.tool("heal", "--yes"))
        # Of two zones, one always has most of the voters.
        wait_until("only the voters are left", lambda: re.fullmatch("2 of 3 voters are in zone .*", self.findings()))

    def test_a_password_is_left_out_for_a_server_without_one(self):
        self.start(1)
        link = Link(Address("127.0.0.1", self.nodes[0].port), Access("", "needless"))
        self.assertEqual(link.ask("PING"), b"PONG")
        self.assertEqual(link.access.password, "")
        link.close()

    def test_check_names_what_helps_when_all_nodes_have_new_addresses(self) -> None:
        self.tool("create", *self.start(3), "--replicas", 2, "--yes")
        for node in self.nodes:
            node.signal(signal.SIGKILL)
        for node in self.nodes:
            node.port = node.server.port = port_pick()
            node.address = f"127.0.0.1:{node.port}"
            node.server.arguments += ["--port", str(node.port)]
            node.restart()
        asked = self.nodes[-1]
        self.assertIn(f"redis-cli -h 127.0.0.1 -p {asked.port} CLUSTER MEET",
                      " ".join(self.tool("check", status=1).split()))
        for node in self.nodes[:-1]:
            self.assertEqual(asked.ask("CLUSTER", "MEET", "127.0.0.1", node.port), b"OK")
        self.becomes_well()

    def test_a_new_replica_has_nothing_of_its_own(self):
        primary, copy = self.start(2)
        self.tool("create", primary, "--replicas", 0, "--yes", "--node", primary)
        self.tool("add", copy, "--as-replica-of", primary, "--node", primary, "--yes")
        self.is_whole(self.nodes[1])
        self.assertIn(b"tarn_divergences:0\r\n", self.nodes[1].ask("INFO", "replication"))


class RedisTest(Tool):
    """Clusters of redis-server."""

    program = REDIS_SERVER

    def test_only_tarn_gets_setslot_in_a_transaction(self):
        """Valkey crashes at that if it has a replica. LATER_SERVERS may name it."""
        for self.program in (REDIS_SERVER, *LATER_SERVERS):
            addresses = self.start(4, "repl-diskless-sync-delay 0\n")
            source, target, *copies = self.nodes[-4:]
            self.tool("create", *addresses, "--replicas", 1, "--yes")
            for copy in copies:
                self.is_whole(copy)
            source.ask("SET", "{78296}a", "1")
            self.tool("reshard", "--from", source.address, "--to", target.address, "--slot", "70-79", "--yes",
                      "--key-by-key")
            self.assertEqual(target.ask("GET", "{78296}a"), b"1")
            for node in (source, target):
                self.assertIn(b"cmdstat_cluster|setslot", node.ask("INFO", "commandstats"))
                self.assertNotIn(b"cmdstat_multi", node.ask("INFO", "commandstats"))

    def test_a_node_that_loads_is_neither_started_again_nor_replaced(self):
        addresses = self.start(2, "rdbcompression no\nkey-load-delay 20000\nloading-process-events-interval-bytes 1024\n")
        self.tool("create", *addresses, "--yes")
        slow = Link(Address("127.0.0.1", self.nodes[0].port), Access(), 600)
        slow.ask("DEBUG", "POPULATE", 30000, "{78296}", 100)
        reloading = Connection(self.nodes[0].port)
        reloading.send(b"DEBUG RELOAD\r\n")
        wait_until("it loads", lambda: "loading:1" in slow.text("INFO", "persistence").split())
        said = self.tool("check", status=1)
        self.assertIn("%s is loading its data" % addresses[0], said)
        self.assertNotRegex(said, r"restart (the node|\S+:\d+)")
        self.assertIn("is loading", self.tool("replace", addresses[0], "127.0.0.1:1", "--yes", status=69))
        reloading.close()
        slow.close()


del Tool    # It has no servers of its own to be tested with.


def _slots(member):
    """The slots of a member as `status --json` has them."""
    found = []
    for part in filter(None, member["slots"].split(",")):
        first, _, last = part.partition("-")
        found.extend(range(int(first), int(last or first) + 1))
    return found


if __name__ == "__main__":
    unittest.main()
