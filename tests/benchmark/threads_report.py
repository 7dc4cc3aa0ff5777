"""Renders the results of `utils/benchmark threads` as Markdown that can be pasted into an issue.

The report names the machine, the versions and the method, but no host and no path.
"""

from __future__ import annotations

import math
import os
import platform
import re
import statistics
import subprocess
from dataclasses import dataclass
from pathlib import Path

from peers import TARN, VERSION_SECONDS_MAX, Program, name_of
from report import number

Result = dict[str, float]
Results = dict[tuple[str, str], list[Result]]  # (server's name, threads) -> a result per round

SATURATED = 0.9  # A process that uses this share of its cores cannot go faster.
BAR_WIDTH = 40
CGROUPS = Path("/sys/fs/cgroup")

CORES, GENERATOR = "cores", "generator"
LIMITS = {
    CORES: "The server's threads and the load generators together outnumber the cores. Threads then take turns, which "
           "costs CPU time. These results do not show how the server scales on dedicated cores.",
    GENERATOR: f"A load generator was at least {SATURATED:.0%} busy, so the server may be able to go faster. If cores "
               "are free, raise `--generators`.",
}


@dataclass(frozen=True)
class Setup:
    """What all runs have in common."""

    cores: int
    threads: list[str]
    generators: int
    connections: int  # of each generator
    keys: int
    rounds: int
    seconds: float


def median_of(runs: list[Result], field: str) -> float:
    return statistics.median(run[field] for run in runs)


def ratio_of(runs: list[Result], others: list[Result], field: str) -> float:
    """The median of the rounds' ratios."""
    return statistics.median(run[field] / other[field] for run, other in zip(runs, others))


def text_of(path: Path) -> str:
    """The content of a file, or nothing if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8")
    except OSError:
        return ""


def usable_cores(cgroups: Path = CGROUPS) -> int:
    """The number of cores that this process may use, within the CPU quota of its container."""
    cores = len(os.sched_getaffinity(0))
    words = (text_of(cgroups / "cpu.max")
             or text_of(cgroups / "cpu/cpu.cfs_quota_us") + text_of(cgroups / "cpu/cpu.cfs_period_us")).split()
    if len(words) == 2 and all(word.isdecimal() for word in words):
        return min(cores, math.ceil(int(words[0]) / int(words[1])))
    return cores


def version_of(program: Program) -> str:
    """The program's name with its version. A peer's name already has the version."""
    if program.name not in (TARN, "before"):
        return program.name
    said = subprocess.run([program.binary, "--version"], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          errors="replace", timeout=VERSION_SECONDS_MAX, check=False).stdout
    commit = re.search(r"sha=(\w+)", said)
    version = name_of(program.binary, program.name).rpartition(" ")[2]
    return f"{program.name} {version}" + (f" (commit {commit[1]})" if commit else "")


def introduction(setup: Setup, programs: list[Program]) -> str:
    """The machine, the versions and the method. Call it before the first run, because it reads the load average."""
    cpuinfo = text_of(Path("/proc/cpuinfo"))
    model = re.search(r"model name\s*: (.*)", cpuinfo)
    shares_cores = text_of(Path("/sys/devices/system/cpu/smt/active")).strip() == "1"
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    machine = [model[1] if model else "unknown CPU", platform.machine(),
               *(["virtual"] if " hypervisor" in cpuinfo else []),
               f"{setup.cores} of {os.cpu_count()} cores usable" + (" (hyperthreads)" if shares_cores else ""),
               f"{memory_gib:.0f} GiB", f"{platform.system()} {platform.release()}",
               f"load average {os.getloadavg()[0]:.1f} before the run"]
    return f"""## Scaling with threads

- **Machine:** {', '.join(machine)}
- **Servers:** {', '.join(map(version_of, programs))}
- **Threads:** `workers` for Tarn, and `io-threads` for Redis and Valkey. Persistence is off unless a heading says otherwise.
- **Load:** {setup.generators * setup.connections} loopback connections in a closed loop, and {setup.keys:,} random keys with 64-byte values. \
Load generators: {setup.generators}. No process is pinned to a core.
- **Method:** medians of interleaved rounds ({setup.rounds} x {setup.seconds:g} s). CPU time is the server's, per command. \
The p99 is that of the slowest load generator. Speedup and CPU ratio compare with the server's first line.
"""


def limits(setup: Setup, threads: str, runs: list[Result]) -> list[str]:
    """What may have limited these runs, other than the server: keys of LIMITS."""
    return [limit for limit, applies in ((CORES, int(threads) + median_of(runs, "generators") > setup.cores),
                                         (GENERATOR, median_of(runs, "load_busy") >= SATURATED)) if applies]


def table(setup: Setup, results: Results) -> str:
    """A line for each server and thread count. The columns are aligned, so the table is legible in a terminal."""
    lines = [["Server", "Threads", "Commands/s", "Speedup", "Spread", "p99, ms", "CPU, us", "CPU ratio", "Busy stores",
              "Limit"]]
    firsts: dict[str, list[Result]] = {}
    for (name, threads), runs in results.items():
        if len(runs) != setup.rounds:
            lines.append([name, threads, "failed", *[""] * (len(lines[0]) - 3)])
            continue
        first, rates = firsts.setdefault(name, runs), [run["per_second"] for run in runs]
        lines.append([name, threads, number(statistics.median(rates)), f"{ratio_of(runs, first, 'per_second'):.2f}",
                      f"{(max(rates) - min(rates)) / statistics.median(rates):.0%}" if len(rates) > 1 else "n/a",
                      number(median_of(runs, "p99_us") / 1e3), number(median_of(runs, "cpu_us")),
                      f"{ratio_of(runs, first, 'cpu_us'):.2f}",
                      f"{median_of(runs, 'stores_busy'):.2f}%" if "stores_busy" in runs[0] else "",
                      ", ".join(limits(setup, threads, runs))])
    widths = [max(map(len, column)) for column in zip(*lines)]
    lines.insert(1, ["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])])
    return "".join(f"| {' | '.join([cells[0].ljust(widths[0]), *map(str.rjust, cells[1:], widths[1:])])} |\n"
                   for cells in lines)


def bars(setup: Setup, results: Results) -> str:
    """A bar chart of one workload's throughput, on a linear scale from zero."""
    rates = {key: median_of(runs, "per_second") for key, runs in results.items() if len(runs) == setup.rounds}
    width = max(len(name) for name, _ in rates)
    return "".join(
        f"  {name:<{width}} {threads:>2} {'#' * round(BAR_WIDTH * rate / max(rates.values())):<{BAR_WIDTH}} "
        f"{number(rate):>10}  {', '.join(limits(setup, threads, results[name, threads]))}".rstrip() + "\n"
        for (name, threads), rate in rates.items())


def body(setup: Setup, workloads: dict[str, Results]) -> str:
    """The tables and the chart of all workloads, by title, and an explanation of each limit that occurred."""
    found = {limit for results in workloads.values() for (_, threads), runs in results.items()
             if len(runs) == setup.rounds for limit in limits(setup, threads, runs)}
    notes = ["- **Spread** is the range of the rounds' throughput. **Busy stores** is the share of commands that found "
             "their data locked by another worker.\n",
             *(f"- **Limit `{limit}`:** {text}\n" for limit, text in LIMITS.items() if limit in found)]
    tables = "".join(f"\n### {title}\n\n{table(setup, results)}" for title, results in workloads.items())
    chart = "\n".join(f"{title}\n{bars(setup, results)}" for title, results in workloads.items())
    return f"{''.join(notes)}{tables}\n### Commands per second, by server and threads\n\n```text\n{chart}```\n"
