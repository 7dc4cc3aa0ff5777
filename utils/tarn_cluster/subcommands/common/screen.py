"""Shows a cluster, a plan and its progress, on a terminal or as plain lines."""

from __future__ import annotations

import math
import signal
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any, Dict, List, Optional, Protocol, Sequence

from rich.console import Console
from rich.progress import BarColumn, Progress, TextColumn
from rich.table import Table
from rich.text import Text

from ...model import sites
from ...model.cluster import Cluster
from ...model.database_set import databases_text
from ...model.effort import Amount, progress_text, size_text
from ...model.labels import Names, letter_rank, lettered
from ...model.node import count_text, database_keys, slot_ranges
from ...model.slots import SLOTS, Move
from ...model.versions import version_lines, version_notes, version_of
from ...planning.check.findings import Finding, findings, job_text, not_survived, totals, weaknesses
from ...planning.check.forwarding import ordering_lines, ordering_losses, peers, port_lines, traffic_lines
from ...planning.unsafe_scripts import status_lines as script_lines

CELL_SLOTS = 64
DATABASE_0_IS_UNSHARDED = "Cluster clients cannot use database 0. Connect standalone clients to cluster-standalone-port."
ROW_CELLS = 64
MARGIN = 7                      # signs before the cells of a row
COLOURS = ("cyan", "yellow", "green", "magenta", "blue", "red", "white")
LEVELS = " ▁▂▃▄▅▆▇█"
LEVELS_ASCII = " .:-=+*#@"
PLAIN_WIDTH = 160
WORDS = ("shard", "node", "address", "role", "site", "zone", "version")
NUMBERS = ("slots", "keys", "memory", "on disk", "ops/s", "lag")
# What a narrow terminal does without, first the first.
SPARE_COLUMNS = ("version", "address", "zone", "lag", "ops/s", "on disk", "memory", "site", "role")
LINE_SECONDS = 5
POLL_SECONDS = 0.2


def new_console() -> Console:
    """Names and zones are shown as they are, not as markup."""
    return Console(markup=False, highlight=False, emoji=False,
                   width=None if sys.stdout.isatty() else PLAIN_WIDTH)


def _show_single(console: Console, cluster: Cluster) -> None:
    """`status` of a server that is in no cluster."""
    sums = totals(cluster)
    console.print(f"Standalone server with {count_text(sums['nodes'] - 1, 'replica')}, "
                  f"{count_text(sums['keys'], 'key')}, {size_text(sums['bytes'])}, "
                  f"{count_text(sums['operations_per_second'], 'operation')} per second\n",
                  soft_wrap=True)
    console.print(nodes_table(cluster, console))
    for text in (*version_lines(cluster), *database_lines(cluster), *(finding.text for finding in findings(cluster))):
        console.print(text, soft_wrap=True)
    losses = not_survived(cluster)
    if losses:
        console.print("\nData would be lost if any of these were lost:\n  " + "\n  ".join(losses))


def show_status(console: Console, cluster: Cluster, load: Sequence[Optional[float]]) -> None:
    """All of `status`; the load is of each slot, None where it is unknown."""
    if cluster.is_single:
        _show_single(console, cluster)
        return
    names = Names(cluster.nodes.values())
    sums = totals(cluster)
    empty = len(cluster.shards) - sums["shards"]
    shards = count_text(sums["shards"], "shard") + (f" (and {empty} without slots)" if empty else "")
    console.print(f"{count_text(sums['nodes'], 'node')} in {shards}, {sums['slots']} of "
                  f"{SLOTS} slots served, {count_text(sums['keys'], 'key')}, {size_text(sums['bytes'])}, "
                  f"{count_text(sums['operations_per_second'], 'operation')} per second\n", soft_wrap=True)
    console.print(nodes_table(cluster, console))
    for node in cluster.nodes.values():
        if node.problem:
            console.print(names(node.problem), soft_wrap=True)
    for text in (*version_lines(cluster), *database_lines(cluster), *port_lines(cluster), *traffic_lines(cluster),
                 *ordering_lines(cluster), *sites.status_lines(cluster)):
        console.print(names(text), soft_wrap=True)
    for job in cluster.running_jobs:
        console.print(f"In progress: {names(job_text(cluster, job))}, {job.slots_left:,} left"
                      + (f". Last error: {job.error}" if job.error else ""), soft_wrap=True)
    console.print("\nSlots by owner, keys and load; each character represents 64 slots", soft_wrap=True)
    row_cells = ROW_CELLS
    while row_cells > 1 and row_cells + MARGIN > console.width:
        row_cells //= 2
    for line in slots_picture(cluster, load, console.options.ascii_only, row_cells):
        console.print(line)
    if any(len(letter) > 1 for letter in lettered(cluster.shards)):
        console.print("A lowercase letter is the last letter of a shard after Z, such as a for AA", soft_wrap=True)
    unknown = [node.label for node in cluster.nodes.values()
               if any(load[slot] is None for slot in node.slots)]
    if unknown:
        console.print(f"Per-slot load is not available from {', '.join(unknown)}", soft_wrap=True)
    losses = not_survived(cluster)
    console.print()
    if losses:
        console.print("Data would be lost if any of these were lost:\n  " + "\n  ".join(map(names, losses)))
    elif sums["slots"]:
        console.print("No single node, host or zone has the only copy of a slot")
    for text in weaknesses(cluster):
        console.print(names(text))
    for text in script_lines(cluster):
        console.print(text, soft_wrap=True)


def databases(cluster: Cluster) -> List[Dict[str, Any]]:
    """Returns the key count of each database that has keys, and the primary that stores it if it is unsharded."""
    keys: Counter[int] = Counter()
    for node in cluster.nodes.values():
        if node.slots:
            keys.update({number: node.owned_keys.get(number, count) for number, count in database_keys(node.info).items()
                         if number not in node.whole_keys or node is cluster.anchored})
    holder = cluster.anchored
    return [{"db": number, "keys": keys[number],
             "whole_at": str(holder.address) if holder and number in holder.whole_keys else None}
            for number in sorted(keys)]


def database_line(row: Dict[str, Any]) -> str:
    """Describes one row of databases()."""
    return (f"Database {row['db']}: {count_text(row['keys'], 'key')}, "
            + (f"unsharded, on {row['whole_at']}" if row["whole_at"] else "sharded"))


def database_lines(cluster: Cluster) -> List[str]:
    """The sharded set unless it is the default, and each database with keys unless that is only a sharded database 0."""
    rows, sharded = databases(cluster), cluster.sharded_databases
    lines = [] if sharded is None or sharded == {0} else [f"Sharded databases: {databases_text(sharded)}"]
    if any(row["db"] or row["whole_at"] for row in rows):
        lines += map(database_line, rows)
    return lines if cluster.is_sharded(0) else [*lines, DATABASE_0_IS_UNSHARDED]


def nodes_table(cluster: Cluster, console: Console) -> Table:
    """All nodes, in as many columns as there is room for."""
    names = [*WORDS, *NUMBERS]
    if not any(node.number("tarn_cold_bytes") for node in cluster.nodes.values()):
        names.remove("on disk")
    if not cluster.sites.standby:
        names.remove("site")
    if all(node.label == str(node.address) for node in cluster.nodes.values()):
        names.remove("address")
    for spare in ("", *SPARE_COLUMNS):
        names = [name for name in names if name != spare]
        table = _nodes_table(cluster, names)
        if console.measure(table, options=console.options.update(max_width=PLAIN_WIDTH)).maximum <= console.width:
            break
    return table


def _nodes_table(cluster: Cluster, names: Sequence[str]) -> Table:
    """A row for each node, with these columns."""
    names = [name for name in names if not cluster.is_single or name not in ("shard", "zone", "slots")]
    table = Table(box=None, pad_edge=False)
    for name in names:
        table.add_column(name, justify="right" if name in NUMBERS else "left", no_wrap=True)
    for letter, shard in lettered(cluster.shards).items():
        for node in shard:
            behind = shard[0].number("master_repl_offset") - node.number("slave_repl_offset")
            role = "replica" if node.primary_id else "primary"
            row = {"shard": letter if node is shard[0] else "", "node": node.label, "address": str(node.address),
                   "role": role, "site": node.site, "zone": node.zone, "slots": str(len(node.slots) or "")}
            if node.failed:
                row["keys"] = "failed" if "fail" in node.flags else "no answer"
            else:
                row.update({
                    "version": version_of(node), "keys": f"{node.keys:,}",
                    "memory": size_text(node.number("used_memory")),
                    "on disk": size_text(node.number("tarn_cold_bytes")),
                    "ops/s": f"{node.number('instantaneous_ops_per_sec'):,}",
                    "lag": size_text(max(behind, 0)) if node.primary_id and not shard[0].failed else ""})
            table.add_row(*(Text(row.get(name, "")) for name in names), style="red" if node.failed else "")
    return table


def slots_picture(cluster: Cluster, load: Sequence[Optional[float]], ascii_only: bool,
                  row_cells: int = ROW_CELLS) -> List[Text]:
    """Rows of owners, each with rows of keys and of load beneath it. A slot without an owner, and an unknown
    load, show as `?`."""
    letters = {shard[0].id: letter for letter, shard in lettered(cluster.shards).items()}
    owners = cluster.owners
    levels = LEVELS_ASCII if ascii_only else LEVELS
    keys, loads = _levels(cluster.keys, levels), _levels(load, levels)
    lines = []
    for first in range(0, SLOTS, CELL_SLOTS * row_cells):
        above = Text(f"{first:5}  ")
        for slot in range(first, first + CELL_SLOTS * row_cells, CELL_SLOTS):
            cell = owners[slot:slot + CELL_SLOTS]
            owner = "" if "" in cell else Counter(cell).most_common(1)[0][0]
            if letter := letters.get(owner):
                above.append(letter if len(letter) == 1 else letter[-1].lower(), COLOURS[letter_rank(letter) % len(COLOURS)])
            else:
                above.append("?", "bold red")
        part = slice(first // CELL_SLOTS, first // CELL_SLOTS + row_cells)
        lines += [above, Text(f" keys  {keys[part]}"), Text(f" load  {loads[part]}")]
    return lines


def _levels(counts: Sequence[Optional[float]], levels: str) -> str:
    """A sign for each cell: how high its sum is beside the highest."""
    cells = [counts[slot:slot + CELL_SLOTS] for slot in range(0, SLOTS, CELL_SLOTS)]
    sums = [None if None in cell else sum(count or 0 for count in cell) for cell in cells]
    highest = max((count for count in sums if count), default=1)
    return "".join("?" if count is None else levels[math.ceil(count / highest * (len(levels) - 1))]
                   for count in sums)


def as_json(cluster: Cluster, found: Sequence[Finding]) -> Dict[str, Any]:
    """What `status --json` prints."""
    letters = {shard[0].id: letter for letter, shard in lettered(cluster.shards).items()}
    return {
        **totals(cluster),
        "databases": databases(cluster),
        "sharded_databases": None if cluster.sharded_databases is None else sorted(cluster.sharded_databases),
        "forwarding": [peer._asdict() for peer in peers(cluster)],
        "ordering_losses": [loss._asdict() for loss in ordering_losses(cluster)],
        "sites": sites.as_json(cluster),
        "not_survived": not_survived(cluster),
        "findings": [finding._asdict() for finding in found],
        "notes": version_notes(cluster),
        "moves": [{**job._asdict(), "slots": slot_ranges(job.slots)} for job in cluster.running_jobs],
        "members": [{
            "id": node.id, "address": str(node.address), "shard": shard[0].id, "zone": node.zone, "site": node.site,
            "role": "replica" if node.primary_id else "primary", "failed": node.failed,
            "problem": node.problem, "slots": slot_ranges(node.slots), "keys": node.keys, "ports": node.ports,
            "bytes": node.number("used_memory"), "cold_bytes": node.number("tarn_cold_bytes"),
            "operations_per_second": node.number("instantaneous_ops_per_sec"),
            "offset": node.number("master_repl_offset"), "version": version_of(node),
            "commit": node.info.get("tarn_commit"), "name": node.label, "shard_letter": letters[shard[0].id],
        } for shard in cluster.shards for node in shard],
    }


def show_moves(console: Console, cluster: Cluster, moves: Sequence[Move], sizes: Sequence[float]) -> None:
    """What a plan moves."""
    table = Table(box=None, pad_edge=False)
    for name in ("from", "to"):
        table.add_column(name, no_wrap=True)
    # Where there is not room for all, the list of slots is cut.
    table.add_column("slots", overflow="ellipsis" if console.is_terminal else "fold")
    for name in ("count", "keys", "about"):
        table.add_column(name, justify="right", no_wrap=True)
    for move in moves:
        ranges = slot_ranges(move.slots)
        keys = sum(cluster.keys[slot] for slot in move.slots)
        size = sum(sizes[slot] for slot in move.slots)
        table.add_row(cluster.nodes[move.source].label, cluster.nodes[move.target].label,
                      ranges if len(ranges) <= 40 or not console.is_terminal else ranges[:37] + "...", str(len(move.slots)),
                      f"{keys:,}", size_text(size) if size or not keys else "?")
    console.print(table)


class Meter:
    """A bar on a terminal, and elsewhere a line every few seconds."""

    def __init__(self, console: Console, total: Amount) -> None:
        self._console, self._total = console, total
        self._started = self._told = time.monotonic()
        self._bar = Progress(BarColumn(), TextColumn("{task.description}"), console=console)
        self._task = self._bar.add_task("", total=total.echoes or None)     # None: the bar only shows activity

    def __enter__(self) -> Meter:
        if self._console.is_terminal:
            self._bar.start()
        return self

    def __exit__(self, *_: object) -> None:
        if self._console.is_terminal:
            self._bar.stop()

    def show(self, done: Amount) -> None:
        """How much is done."""
        now = time.monotonic()
        text = progress_text(self._total, done, max(now - self._started, 0.001))
        self._bar.update(self._task, completed=done.echoes, description=text)
        if not self._console.is_terminal and now - self._told >= LINE_SECONDS:
            self._told = now
            self._console.print(text, soft_wrap=True)


class Job(Protocol):
    """Work that another thread may watch, and end."""

    stop: threading.Event

    @property
    def done(self) -> Amount:
        """How far it is."""

    def run(self) -> None:
        """Returns when all is done, or soon after `stop`."""


def watch(console: Console, job: Job, total: Amount, end_text: str) -> float:
    """Runs a job and shows how far it is. Ctrl-C stops it and prints `end_text`. Answers the seconds."""
    started = time.monotonic()

    def interrupt(*_: object) -> None:
        job.stop.set()
        console.print(end_text)
    usual = signal.signal(signal.SIGINT, interrupt)
    try:
        with ThreadPoolExecutor(1) as runner, Meter(console, total) as meter:
            running = runner.submit(job.run)
            while not running.done():
                wait([running], POLL_SECONDS)
                meter.show(job.done)
            running.result()
    finally:
        signal.signal(signal.SIGINT, usual)
    return time.monotonic() - started
