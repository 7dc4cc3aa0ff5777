"""Collects the events and the last ten minutes of metrics for `report`. Only the web UI has them.

One node's `metrics-port` answers for every node that it reaches over the cluster bus, even while workers are stuck.
src/node/server/page/files/types.d.ts describes the response."""

from __future__ import annotations

import base64
import http.client
import json
import os
from contextlib import closing
from typing import Any, Dict, List, Sequence

from ...connection.link import Access, Address, NodeError
from ...model.node import count_text, printable
from .report_node import ANSWER_SECONDS_MAX, CONFIG, NodeReport, utc_text
from .report_redaction import Commands, command_text, event_text

SAMPLES = 300
PERIOD_SECONDS = 2
TIMEOUTS_MAX = 2        # A firewall probably blocks the port on all nodes.
# Only these fields are copied, so that a newer server cannot add private data to the archive.
METRIC_FIELDS = ("now_ms", "stuck_ms", "info", "disk", "snapshot_ms", "replicas")

WebReport = Dict[str, Any]


def _fetch(address: Address, access: Access) -> List[WebReport]:
    """Returns the reports of GET /data. The login and TLS are those of the client port. No proxy or redirect is followed."""
    login = base64.b64encode(os.fsencode(f"{access.user or 'default'}:{access.password}")).decode()
    with closing(http.client.HTTPConnection(address.host, address.port, timeout=ANSWER_SECONDS_MAX)) as connection:
        connection.connect()
        if access.tls:
            connection.sock = access.tls.wrap(connection.sock, address.host)
        headers = {"Host": "localhost"}     # The server refuses names that it does not know.
        if access.user or access.password:
            headers["Authorization"] = f"Basic {login}"
        connection.request("GET", f"/data?samples={SAMPLES}", headers=headers)
        response = connection.getresponse()
        if response.status != http.client.OK:
            raise NodeError(f"the web UI returned HTTP {response.status}")
        reports = [json.loads(line) for line in response.read().splitlines()]
    if not reports or not all(isinstance(report, dict) and "kind" in report for report in reports):
        raise ValueError("not a report")
    return reports


def _metrics_port(node: NodeReport) -> int:
    """Returns the node's configured port. Behind a port mapping, another service could receive the password there."""
    if CONFIG not in node.replies:
        raise NodeError("metrics-port is unknown; specify --metrics-port")
    if node.option("metrics-port") in ("", "0"):
        raise NodeError("the node has no metrics-port")
    if not node.address.port:
        raise NodeError("a Unix socket may lead into a container; specify --metrics-port")
    if str(node.address.port) not in (node.option("port"), node.option("tls-port")):
        raise NodeError("the node's ports are mapped; specify --metrics-port")
    return int(node.option("metrics-port"))


def collect_web(nodes: Sequence[NodeReport], access: Access, first_port: int) -> Dict[Address, WebReport]:
    """Asks each node for which no other has answered, and adds to the gaps of those that remain without a report.
    `first_port` is the first node's metrics-port, or 0 to use its configuration."""
    found: Dict[Address, WebReport] = {}
    failures: Dict[Address, str] = {}
    timeouts = 0
    for node in nodes:
        if node.address in found or timeouts == TIMEOUTS_MAX:
            continue
        try:
            address = Address(node.address.tcp_host, first_port if first_port and node is nodes[0] else _metrics_port(node))
            names = access.tls.names if access.tls else None
            if names and node.address in names.verified:
                names.verified[address] = names.verified[node.address]      # Both ports have the same certificate.
            reports = _fetch(address, access)
        except (http.client.HTTPException, ValueError):
            failures[node.address] = "the response is not that of the web UI"
        except (NodeError, OSError) as error:
            failures[node.address] = f"cannot reach the web UI: {error}" if isinstance(error, OSError) else str(error)
            timeouts += "timed out" in str(error)
        else:
            addresses = {row["id"]: Address(row["host"], row["port"]) for report in reports for row in report.get("nodes", ())}
            addresses = {**addresses, reports[0]["id"]: node.address, **{other.id: other.address for other in nodes if other.id}}
            found.update({addresses[report["id"]]: report for report in reports if "info" in report and report["id"] in addresses})
    for node in nodes:
        if node.address not in found and (node.replies or first_port and node is nodes[0]):
            node.gaps.append(f"events and recent metrics: {failures.get(node.address, 'the web UI did not answer')}")
    return found


def _bytes(text: str) -> bytes:
    """Decodes a string of a report, which has one character for each byte."""
    return text.encode("latin-1", errors="replace")


def events_text(reports: Dict[Address, WebReport]) -> str:
    """Lists the events of all nodes, oldest first. Each line names the node that observed the event."""
    events = sorted(((event, address) for address, report in reports.items()
                     for event in reversed([*report.get("events", {}).get("list", ()), *report.get("changes", ())])),
                    key=lambda pair: pair[0]["time_ms"])
    lines = []
    for event, address in events:
        slots = f"{count_text(event['slots'], 'slot')} " if event.get("slots") else ""
        keys = f" ({count_text(event['keys'], 'key')})" if event["kind"] == "flush" else ""
        lines.append(f"{utc_text(event['time_ms'] / 1000)} [{address}] {slots}{printable(_bytes(event_text(event['text'])))}{keys}\n")
    return "".join(lines)


def web_files(report: WebReport, commands: Commands) -> Dict[str, Any]:
    """Returns one node's files. The slow commands are a fallback for a node whose workers are stuck. The web UI
    drops arguments, so their keys cannot be identified."""
    period = report["columns"].index("period")
    history = [["time", *report["columns"]], *([utc_text(row[period] * PERIOD_SECONDS), *row] for row in report["samples"])]
    files = {"metrics.json": {name: report[name] for name in METRIC_FIELDS if name in report},
             "metrics-history.csv": "".join(",".join(map(str, row)) + "\n" for row in history)}
    if "slow" in report:
        files["slow-commands.txt"] = "".join(
            f"{utc_text(slow['time_s'])} {slow['duration_us']:>9} us  addr={printable(_bytes(slow['client']))} "
            f"name={printable(_bytes(slow['client_name']))}  "
            f"{command_text(list(map(_bytes, slow['arguments'])), commands, False)}{' ...' if slow['is_cut'] else ''}\n"
            for slow in report["slow"])
    return files
