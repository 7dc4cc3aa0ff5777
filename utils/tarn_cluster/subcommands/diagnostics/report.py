"""The subcommand `report`: one archive with the diagnostics of all nodes, for a bug report or a postmortem.

1. Whatever can be read is included. README.txt lists the rest, with the reasons.
2. Every file passes through report_redaction.py. Unredacted replies never reach the disk."""

from __future__ import annotations

import argparse
import io
import json
import os
import re
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import Any, BinaryIO, Dict, Iterator, List, Sequence, Tuple

from rich.console import Console

from ... import VERSION
from ...command_line import Parser, checked, own_commit
from ...connection.endpoint import local_path
from ...connection.link import Link, NodeError
from ...model.cluster import READERS, Cluster
from ...model.node import count_text, named, read_nodes
from ...model.settings import read_settings
from ...model.single_server import read_servers
from ...planning.check.findings import findings
from ..common.arguments import add_node_options, connect
from ..common.run import Run
from ..common.screen import PLAIN_WIDTH, as_json, new_console, show_status
from ..status.status_verbs import GLANCE_SECONDS, StatusRun
from .report_node import ANSWER_SECONDS_MAX, NodeReport, utc_text
from .report_redaction import redact
from .report_web import collect_web, events_text, web_files

STANDARD_OUTPUT = "-"
PRIVATE_MODE = 0o600

Files = Dict[str, Any]      # by path: a text, or the structure of a JSON file


def _port(text: str) -> int:
    """Parses a TCP port."""
    if not text.isascii() or not text.isdigit() or not 0 < int(text) < 65536:
        raise ValueError(f"'{text}' is not a valid port")
    return int(text)


def add_options(parser: Parser, _verb: str) -> None:
    """Adds the options of the subcommand."""
    add_node_options(parser)
    parser.add_argument("file", nargs="?", type=checked(local_path), metavar="FILE",
                        help="the archive to create, or - for standard output (default: tarn-report-TIME.tar.gz)")
    parser.add_argument("--key-names", action="store_true",
                        help="include the key names of slow commands, hot keys and unsafe scripts")
    parser.add_argument("--metrics-port", type=checked(_port), default=0, metavar="PORT",
                        help="read events and recent metrics from this port of --node (default: its metrics-port)")


def execute(parser: Parser, args: argparse.Namespace) -> int:
    """Runs the subcommand, and returns the exit code."""
    access = connect(parser, args, keeps_password=True, is_optional=True)
    return ReportRun(args, new_console(), access).report()


@contextmanager
def _create(path: str) -> Iterator[BinaryIO]:
    """Opens a new private file, and removes it if the report fails."""
    if path == STANDARD_OUTPUT:
        if sys.stdout.isatty():
            raise NodeError("cannot write an archive to a terminal: redirect the output, or specify a file")
        yield sys.stdout.buffer
        sys.stdout.buffer.flush()
        return
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, PRIVATE_MODE)
    try:
        with open(descriptor, "wb") as file:
            yield file
    except BaseException:
        os.unlink(path)
        raise


def _write_archive(output: BinaryIO, directory: str, files: Files) -> None:
    """Writes the files as a compressed tar archive with one top-level directory."""
    with tarfile.open(fileobj=output, mode="w|gz") as archive:
        for path, content in sorted(files.items()):
            text = json.dumps(content, indent=2) + "\n" if path.endswith(".json") else content
            data = text.encode(errors="backslashreplace")
            entry = tarfile.TarInfo(f"{directory}/{path}")
            entry.size, entry.mtime, entry.mode = len(data), int(time.time()), PRIVATE_MODE
            archive.addfile(entry, io.BytesIO(data))


def _gap_lines(nodes: Sequence[NodeReport]) -> List[str]:
    """Returns a line for each gap, with the nodes that have it."""
    gaps = dict.fromkeys(gap for node in nodes for gap in node.gaps)
    return [f"{named(node.address for node in nodes if gap in node.gaps)}: {gap}" for gap in gaps]


class ReportRun(Run):
    """One call of `report`."""

    def report(self) -> int:
        """Writes the archive. An incomplete report succeeds, because nodes are often down when one is needed."""
        name = time.strftime("tarn-report-%Y%m%dT%H%M%SZ", time.gmtime())
        path = self.args.file or f"{name}.tar.gz"
        try:
            with _create(path) as output:
                print("Collecting. Unresponsive nodes can delay this by half a minute.", file=sys.stderr)
                files, summary = redact(self._collect(), self.args.key_names)
                files["README.txt"] = (f"Created at {utc_text(time.time())} by tarn-cluster {VERSION} (commit {own_commit()}), "
                                       f"through {self.args.node}.\n{summary}\n")
                _write_archive(output, name, files)
        except OSError as error:
            raise NodeError(f"cannot write {path}: {error.strerror or error}") from None
        if path == STANDARD_OUTPUT:
            print(summary, file=sys.stderr)
        else:
            self.say(f"Wrote {path}\n{summary}")
        return 0

    def _collect(self) -> Tuple[Files, str]:
        """Returns the files and their summary. Raises NodeError if nothing could be read."""
        files: Files = {}
        gaps, cluster = [], None
        try:
            cluster = read_servers(self.args.node, self.access)
            self._describe(cluster, files)
        except NodeError as error:
            gaps.append(f"status and check: {error}")
        nodes = self._find_nodes(cluster)
        if not cluster and not nodes[0].id:
            gaps.append("any other nodes: the list of nodes could not be read")
        with ThreadPoolExecutor(READERS) as readers:
            list(readers.map(lambda node: node.collect(self.access, bool(cluster and cluster.is_single)), nodes))
        web = collect_web(nodes, self.access, self.args.metrics_port)
        answered = {*web, *(node.address for node in nodes if node.replies)}
        if not answered and not files:
            raise NodeError("\n    ".join(["nothing could be collected:", *_gap_lines(nodes)])
                            + "\nSpecify another --node or --user. If the server hangs, --metrics-port may still work.")
        commands = {name: keys for node in sorted(nodes, key=lambda node: len(node.commands)) for name, keys in node.commands.items()}
        for address, own in (*((address, web_files(report, commands)) for address, report in web.items()),
                             *((node.address, node.files(commands, self.args.key_names)) for node in nodes)):
            directory = re.sub(r"[^\w.-]", "_", f"{address.host}_{address.port}" if address.port else address.host.lstrip("./"))
            files.update({f"nodes/{directory}/{name}": content for name, content in own.items()})
        if web:
            files["events.txt"] = events_text(web)
        return files, self._summary(len(answered), len({*web, *(node.address for node in nodes)}), gaps + _gap_lines(nodes))

    def _summary(self, answered: int, total: int, gaps: Sequence[str]) -> str:
        """Says what the archive contains and lacks."""
        keys = "It includes key names." if self.args.key_names else "Key names are hidden; --key-names includes them."
        lines = [f"The report covers {answered} of {count_text(total, 'known node')}. It has no passwords, values or script bodies.",
                 keys, "It names hosts, paths, users, ACL patterns, clients and functions, so review it before you publish it.",
                 "Server logs, which contain crash reports, must be collected separately."]
        return "\n".join([*lines, "Not collected:", *(f"    {gap}" for gap in gaps)] if gaps else lines)

    def _describe(self, cluster: Cluster, files: Files) -> None:
        """Adds the output of `check` and `status`. Measuring the load would wait for a hung node again."""
        console = Console(file=io.StringIO(), markup=False, highlight=False, emoji=False, color_system=None, width=PLAIN_WIDTH)
        files["status.json"] = as_json(cluster, findings(read_settings(cluster)))
        with console.capture() as text:
            StatusRun(self.args, console, self.access).check_cluster(cluster)
        files["check.txt"] = text.get()
        measures = cluster.spent_usec and not any(node.problem for node in cluster.nodes.values())
        with console.capture() as text:
            show_status(console, *self._read_load(cluster, GLANCE_SECONDS if measures else 0))
        files["status.txt"] = text.get()

    def _find_nodes(self, cluster: Cluster | None) -> List[NodeReport]:
        """Returns an empty report for each address, that of --node first. That node is read where it has answered,
        because its announced address may be unreachable. A user who cannot run `status` may still list the nodes."""
        rows = list(cluster.nodes.values()) if cluster else []
        if not cluster:
            with closing(Link(self.args.node, self.access, ANSWER_SECONDS_MAX)) as link, suppress(NodeError):
                rows = read_nodes(link)
        ids = {self.args.node: ""}
        # A live node takes precedence over a predecessor at its address.
        for row in sorted(rows, key=lambda row: (not row.failed, row.address)):
            if row.address.port:
                ids[self.args.node if "myself" in row.flags else row.address] = "" if cluster and cluster.is_single else row.id
        return [NodeReport(address, node_id) for address, node_id in ids.items()]
