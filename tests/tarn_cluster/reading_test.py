"""What utils/tarn-cluster makes of answers, and of what it has read."""

import io
import random
import socket
import unittest
from unittest import mock

from rich.console import Console

from tarn_cluster.connection.link import Access, Address, ip_address
from tarn_cluster.model.cluster import Cluster, slot_load
from tarn_cluster.model.effort import Amount, amount_of, plan_text, progress_text
from tarn_cluster.model.node import Node, Place, owners_of, parse_nodes, parse_slots, parse_zones, printable, slot_ranges
from tarn_cluster.model.slots import Move
from tarn_cluster.planning.check.findings import findings, not_survived, weaknesses
from tarn_cluster.planning.check.trouble import Trouble
from tarn_cluster.planning.layout import closeness, moves_apart, neediest_shard, shards_of, spare_moves
from tarn_cluster.subcommands.common.heal import unfinished
from tarn_cluster.subcommands.status.status_verbs import StatusRun
from tarn_cluster.subcommands.common.screen import as_json, show_status, slots_picture

SEEDS = 200
A, B, C = "a" * 40, "b" * 40, "c" * 40
NODES = (
    f"{A} 10.0.0.1:7000@17000,name.example,shard-id=1 myself,master - 0 0 1 connected 0-8191 "
    f"[5->-{B}] [9000-<-{B}]\n"
    f"{B} ::1:7001@17001 master - 0 0 2 connected 8192-16382 16383\n"
    f"{C} 10.0.0.3:7002@17002 slave {B} 0 0 2 connected\n"
    f"{'d' * 40} 10.0.0.4:7003@17003 handshake - 0 0 0 connected\n")


def cluster(text=NODES, zones=None):
    """A cluster as one node describes it."""
    nodes = {node.id: node for node in parse_nodes(text, Address("seed", 1))}
    for name, zone in (zones or {}).items():
        nodes[name].zone = zone
    return Cluster(nodes, Access())


class Reading(unittest.TestCase):
    """Each test is named after what it proves."""

    def test_stranded_keys_are_merged_only_from_an_elected_primary(self) -> None:
        for role in "master", "slave":
            found = cluster()
            found.nodes[A].info = {"role": role}
            with mock.patch.object(Node, "whole_keys", {1: 1}):
                advice, = (finding.command for finding in findings(found) if finding.kind == Trouble.STRANDED_KEYS)
            self.assertEqual("--rdb" in advice, role == "master")
            self.assertEqual("deleted ones return" in advice, role == "master")

    def test_nodes_are_read_as_servers_write_them(self):
        first, second, copy = parse_nodes(NODES, Address("seed", 1))
        self.assertEqual(first.address, Address("10.0.0.1", 7000))
        self.assertEqual((first.bus_port, len(first.slots)), (17000, 8192))
        self.assertEqual((first.migrating, first.importing), ({5: B}, {9000: B}))
        self.assertEqual(second.address, Address("::1", 7001))
        self.assertEqual(slot_ranges(second.slots), "8192-16383")
        self.assertEqual((copy.primary_id, copy.slots), (B, ()))
        self.assertNotIn("", owners_of([first, second]))

    def test_a_node_that_is_alone_has_the_address_we_asked(self):
        text = f"{A} :7000@17000 myself,master - 0 0 0 connected\n"
        self.assertEqual(parse_nodes(text, Address("seed", 7000))[0].address, Address("seed", 7000))

    def test_weaknesses_that_nodes_tell_are_listed_once_without_what_is_found_anyway(self):
        found = cluster()
        few = "Fewer than three voters: if the one that votes is lost, no primary is replaced."
        copy = "The data has a single copy (10.0.0.1:7000): no replica is in sync."
        found.nodes[A].info = {"tarn_cluster_weakness": f"{few} | {copy}", "tarn_cluster_weaknesses": "few_voters=1,single_copy=1"}
        found.nodes[B].info = {"tarn_cluster_weakness": few, "tarn_cluster_weaknesses": "no_map=0,few_voters=1"}
        self.assertEqual(weaknesses(found), [few])

    def test_a_sentence_without_a_code_counts_as_a_fence(self):
        node = cluster().nodes[A]
        node.info = {"tarn_cluster_weakness": "It is a clone | Few voters: add some.", "tarn_cluster_weaknesses": "few_voters=1"}
        self.assertEqual((node.fence, node.health["few_voters"].advice), ("It is a clone", "add some"))
        node.info["tarn_cluster_problem"] = "superseded"
        self.assertEqual((node.fence, node.warns("superseded")), ("", True))

    def test_a_failed_node_that_answers_is_not_to_be_started_again(self):
        found = cluster(NODES.replace("slave", "slave,fail"))
        self.assertIn("10.0.0.3:7002 has failed", [finding.text for finding in findings(found)])
        found.nodes[C].info = {"redis_version": "7.2.0"}
        self.assertIn("10.0.0.3:7002 runs, but the other nodes do not hear from it",
                      [finding.text for finding in findings(found)])

    def test_zones_come_from_the_shards(self):
        shards = [[b"slots", [0, 5], b"nodes", [[b"id", b"a", b"availability-zone", b"rack-1"],
                                                [b"id", b"b", b"port", 7000]]]]
        self.assertEqual(parse_zones(shards), {"a": "rack-1", "b": ""})

    def test_slots_are_written_and_read_alike(self):
        for seed in range(SEEDS):
            slots = tuple(sorted(random.Random(seed).sample(range(16384), seed)))
            if slots:
                self.assertEqual(parse_slots(slot_ranges(slots)), slots)
        for text in ("", "5-", "-5", "9-5", "16384", "x", "1,,2"):
            with self.assertRaises(ValueError, msg=text):
                parse_slots(text)

    def test_names_of_keys_do_not_steer_the_terminal(self):
        self.assertEqual(printable("schön".encode() + b"\x1b[2J\n\xff"), r"schön\x1b[2J\n\xff")

    def test_a_narrow_terminal_shows_whole_addresses_and_a_picture_that_fits(self):
        for width in (40, 60, 80):
            console = Console(width=width, file=(output := io.StringIO()))
            show_status(console, cluster(), [0] * 16384)
            text = output.getvalue()
            self.assertIn("10.0.0.1:7000", text)
            self.assertNotIn("…", text)
            picture = text.split("each character represents 64 slots\n")[1].split("\n\n")[0]
            self.assertLessEqual(max(map(len, picture.splitlines())), width)

    def test_addresses_are_checked(self):
        self.assertEqual(Address.parse("[::1]:7000"), Address("::1", 7000))
        self.assertEqual(Address.parse("7000"), Address("127.0.0.1", 7000))
        self.assertEqual(Address.parse_loosely("host"), Address("host", 6379))
        self.assertEqual(Address.parse_loosely("7000"), Address("127.0.0.1", 7000))
        for text in ("host", "host:", ":7000", "host:0", "host:65536", "host:x", "0", ""):
            with self.assertRaises(ValueError, msg=text):
                Address.parse(text)
        for text in ("host:", ":7000", "65536", ""):
            with self.assertRaises(ValueError, msg=text):
                Address.parse_loosely(text)

    def test_nodes_meet_by_the_number_that_answers(self):
        with socket.create_server(("127.0.0.1", 0)) as server:
            port = server.getsockname()[1]
            numbers = [(family, socket.SOCK_STREAM, 0, "", (host, port))
                       for family, host in ((socket.AF_INET6, "::1"), (socket.AF_INET, "127.0.0.1"))]
            with mock.patch("socket.getaddrinfo", return_value=numbers):
                self.assertEqual(ip_address(Address("localhost", port)), "127.0.0.1")

    def test_shards_keep_their_order_when_slots_move_and_replicas_take_over(self):
        before = [shard[0].id for shard in cluster().shards]
        moved = NODES.replace("0-8191", "8192-16383").replace("8192-16382 16383\n", "0-8191\n")
        self.assertEqual([shard[0].id for shard in cluster(moved).shards], before)
        taken = NODES.replace("slave " + B, "master -").replace("7001@17001 master -", f"7001@17001 slave {C}")
        self.assertEqual([shard[0].id for shard in cluster(taken).shards],
                         [{A: A, B: C}[name] for name in before])

    def test_interrupted_moves_are_told_from_marks_without_meaning(self):
        moves, stale = unfinished(cluster())
        # Slot 5 is on its way to B; slot 9000 is B's, and on its way to A.
        self.assertEqual(moves, [Move(A, B, (5,)), Move(B, A, (9000,))])
        self.assertEqual(stale, {})
        self.assertEqual(unfinished(cluster(NODES.replace("9000-", "9-"))), ([Move(A, B, (5,))], {A: [9]}))
        # B is away, and may have keys of both slots.
        self.assertEqual(unfinished(cluster(NODES.replace(" master", " master,fail"))), ([], {}))

    def test_copies_in_one_zone_are_found(self):
        together = cluster(zones={A: "x", B: "y", C: "y"})
        self.assertIn("zone y (1 shard)", not_survived(together))
        self.assertTrue(any("would stop with zone y" in finding.text for finding in findings(together)))
        apart = cluster(zones={A: "x", B: "y", C: "x"})
        self.assertEqual(not_survived(apart), ["node 10.0.0.1:7000"])

    def test_a_cluster_in_one_zone_needs_only_different_hosts(self):
        text = "".join(f"{name * 40} 10.0.0.{i}:7000@17000 {role} 0 0 1 connected{slots}\n" for i, (name, role, slots)
                       in enumerate((("a", "master -", " 0-16383"), ("b", f"slave {A}", ""), ("c", "master -", ""))))
        zones = {A: "x", B: "x", C: "x"}
        self.assertEqual(findings(cluster(text, zones)), [])
        self.assertIn("would stop with host 10.0.0.0", str(findings(cluster(text.replace(".1:7000", ".0:1"), zones))))

    def test_a_majority_of_the_voters_in_one_zone_is_found(self):
        def found(zones):
            nodes = cluster(zones=dict(zip((A, B, C), zones)))
            for node in nodes.nodes.values():
                node.info = {"tarn_cluster_voters": "3", "tarn_cluster_is_voter": "1"}
            return [finding.text for finding in findings(nodes) if "voters" in finding.text]
        self.assertEqual(found("xyx"), ["2 of 3 voters are in zone x: losing them would prevent automatic failover"])
        self.assertEqual(found("xyz") + found("xxx"), [])

    def test_a_node_that_loads_is_not_to_be_started_again(self):
        for text in (NODES, NODES.replace("myself,master", "myself,master,fail")):
            nodes = cluster(text)
            nodes.nodes[A].info = {"loading": "1", "loading_loaded_perc": "42.50"}
            nodes.nodes[A].problem = "10.0.0.1:7000 is loading its data"
            self.assertIn("10.0.0.1:7000 is loading its data: 42 % so far", str(findings(nodes)))
            self.assertNotRegex(str(findings(nodes)), r"restart (the node|\S+:\d+)")


class Effort(unittest.TestCase):
    """Loads, amounts and times."""

    def test_load_is_what_was_spent_between_two_readings(self):
        before, after = cluster(), cluster()
        before.spent_usec, after.spent_usec = {1: 5000000, 2: 7000000}, {1: 6000000, 2: 500000, 3: 2000000}
        before.read_at, after.read_at = 100, 102
        # Slot 2 was counted anew, and slot 3 was not counted before.
        self.assertEqual(slot_load(before, after)[:5], [None, 0.5, 0.25, 1, None])

    def test_mixed_builds_are_mentioned_without_failing_the_check(self):
        pair = cluster(f"{A} 10.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-16383\n"
                       f"{B} 10.0.0.2:7000@17000 slave {A} 0 0 1 connected\n")
        new = pair.nodes[A].info = {"tarn_version": "0.6.0", "tarn_commit": "0123abcd"}
        for other, named in ((new, ""), ({"tarn_version": "0.5.0"}, "Tarn 0.5.0 on 10.0.0.2:7000"),
                             ({**new, "tarn_commit": "4567cdef"}, "Tarn 0.6.0 (commit 4567cdef) on 10.0.0.2:7000")):
            pair.nodes[B].info = other
            verbs, status = mock.Mock(), io.StringIO()
            self.assertEqual(StatusRun.check_cluster(verbs, pair), 0)
            show_status(Console(file=status, width=60), pair, [0] * 16384)
            self.assertIn("Tarn 0.6.0 (commit 0123abcd)", status.getvalue())
            report = as_json(pair, [])
            for text in (str(verbs.say.mock_calls), status.getvalue(), str(report["notes"])):
                self.assertIn(named, text)
                self.assertEqual("different versions" in text, bool(named))
            self.assertEqual((report["members"][1]["version"], report["members"][1]["commit"]),
                             (f"Tarn {other['tarn_version']}", other.get("tarn_commit")))

    def test_a_slow_answer_is_no_wrong_clock(self):
        both = cluster()
        first, second = both.nodes[A], both.nodes[B]
        first.info = second.info = {"redis_version": "7.0.15"}
        first.clock_ahead_seconds, second.clock_ahead_seconds = (-0.01, 0), (-2, 0.01)
        self.assertNotIn("clock", str(findings(both)))
        second.clock_ahead_seconds = (-3, -1.01)
        self.assertIn(f"the clock of {first.address} is 1.0 s ahead of the clock of {second.address}", str(findings(both)))

    def test_an_unknown_load_is_shown_as_such(self):
        lines = [line.plain for line in slots_picture(cluster(), [None] * 8192 + [0] * 8191 + [1], True)]
        self.assertEqual(len(lines), 12)
        self.assertEqual(lines[2], " load  " + "?" * 64)
        self.assertEqual(lines[11], " load  " + " " * 63 + "@")

    def test_progress_tells_rate_and_time_left(self):
        total = Amount(10, 1000, 1 << 20)
        half = Amount(5, 500, 1 << 19)
        self.assertEqual(progress_text(total, half, 4),
                         "5 of 10 slots, 500 keys, 125 keys/s, 512 KiB, 128 KiB/s, 4 s left")
        self.assertNotIn("left", progress_text(total, Amount(), 4) + progress_text(total, total, 4))

    def test_a_plan_tells_bytes_and_time(self):
        total = amount_of([Move(A, B, (1, 3)), Move(B, A, (2,))], [5, 1, 2, 3], [9, 100, 200, 724])
        self.assertEqual(total, Amount(3, 6, 1024))
        self.assertEqual(plan_text(total, 0), "3 slots, 6 keys, about 1.0 KiB")
        self.assertIn("estimated time: 3 min", plan_text(total, 180 / total.echoes))


class Layout(unittest.TestCase):
    """Where the copies of a new cluster stand."""

    def test_copies_stand_in_different_zones_wherever_that_is_possible(self):
        for seed in range(SEEDS):
            rng = random.Random(seed)
            replicas, zones = rng.randint(0, 3), rng.randint(1, 5)
            places = [Place(Address(f"host-{i}", 7000), f"zone-{rng.randrange(zones)}")
                      for i in range(rng.randint(replicas + 1, 30))]
            with self.subTest(seed=seed):
                shards = shards_of(places, replicas)
                self.assertEqual(sorted(place for shard in shards for place in shard), sorted(places))
                self.assertGreater(min(len(shard) for shard in shards), replicas)
                for zone in {place.zone for place in places}:
                    members = sum(place.zone == zone for place in places)
                    most = max(sum(place.zone == zone for place in shard) for shard in shards)
                    self.assertEqual(most, -(-members // len(shards)))

    def test_alike_nodes_keep_the_order_in_which_they_were_named(self):
        places = [Place(Address("host", port), "") for port in range(7001, 7007)]
        self.assertEqual([shard[0].address.port for shard in shards_of(places, 1)], [7001, 7002, 7003])

    def test_a_new_copy_goes_where_it_is_needed_most(self):
        place = {name: Place(Address(name, 1), zone) for name, zone in
                 (("a", "x"), ("b", "y"), ("c", "x"), ("d", "y"))}
        new = Place(Address("new", 1), "x")
        self.assertEqual(neediest_shard(new, {"1": [place["a"], place["b"]], "2": [place["c"]]}), "2")
        self.assertEqual(neediest_shard(new, {"1": [place["a"]], "2": [place["d"]]}), "2")

    def test_replicas_change_places_where_one_zone_has_all_copies(self):
        def place(name, zone):
            return Place(Address(name, 1), zone)
        first = [place("a", "x"), place("b", "x")]
        second = [place("c", "y"), place("d", "y")]
        self.assertEqual(moves_apart([first, second], [1, 1]), [(first[1], 1), (second[1], 0)])
        # One that can be spared moves alone.
        self.assertEqual(moves_apart([first, [*second, place("e", "x")]], [1, 1]), [(second[1], 0)])
        self.assertEqual(moves_apart([first, [place("c", "x"), place("d", "x")]], [1, 1]), [])
        # With each write on two of three copies, two must be left.
        third = [place("a", "x"), place("b", "x"), place("c", "y")]
        fourth = [place("d", "x"), place("e", "y"), place("f", "z")]
        self.assertEqual(moves_apart([third, fourth], [1, 1]), [])
        self.assertEqual(closeness(third, 2), 4)

    def test_a_spare_replica_is_one_that_its_shard_can_do_without(self):
        def shard(name, zones):
            return [Place(Address(f"{name}{i}", 1), zone) for i, zone in enumerate(zones)]
        for zones in ("xxy", "xyx"):
            for alone in "xy":
                giver = shard("a", zones)
                self.assertEqual(spare_moves([giver, shard("b", alone)], [1, 1]), [(giver[zones.rindex("x")], 1)])
        # The only spare one goes where it stands apart.
        giver = shard("a", "xyy")
        self.assertEqual(spare_moves([giver, shard("b", "y"), shard("c", "x")], [1, 1, 1]), [(giver[2], 2)])
        self.assertEqual(spare_moves([giver, shard("b", "x")], [3, 1]), [])
        idle = shard("i", "x")
        self.assertEqual(spare_moves([giver, shard("b", "x")], [1, 1], idle), [(idle[0], 1)])

    def test_moved_replicas_leave_each_shard_two_copies_and_fewer_shards_in_one_zone(self):
        for seed in range(SEEDS):
            rng = random.Random(seed)
            shards = [[Place(Address(f"{i}-{j}", 1), rng.choice("xyz")) for j in range(rng.randint(1, 4))]
                      for i in range(rng.randint(1, 6))]
            after = [list(shard) for shard in shards]
            for place, target in moves_apart(shards, [1] * len(shards)):
                next(shard for shard in after if place in shard[1:]).remove(place)
                after[target].append(place)
            for shard, members in zip(shards, after):
                self.assertGreaterEqual(len(members), min(len(shard), 2))
                self.assertIs(members[0], shard[0])
            self.assertLessEqual(sum(map(closeness, after)), sum(map(closeness, shards)))
            alone = [members for members in after if closeness(members)]
            if len(alone) > 1:
                self.assertEqual(len({members[0].zone for members in alone}), 1, seed)


if __name__ == "__main__":
    unittest.main()
