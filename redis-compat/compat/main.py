"""The command line of redis-compat/run."""

import argparse
import concurrent.futures
import fnmatch
import multiprocessing
import os
import re
import sys
import time
import traceback
import zlib

from . import (acl_table, applications, caches, cluster, cluster_down, cluster_scripts, cluster_transactions,
               config_check, maintenance, moves, pipelines, random_run, script, self_check, smoke,
               smoke_tls, tracking_random)
from .arrangements import ALONE, ARRANGEMENTS, REPLICA, SPREAD, UNSHARDED, WHOLE
from .differences import Differences
from .resp import Closed, Connection, FramingError, Timeout, outside_address
from .runner import CaseRun, MISMATCHES_SHOWN, Variant, bytes_show, mismatch_show
from .server import REDIS_SERVER, Pair, Server, StartError, has_jemalloc, reference_is, reference_version

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
FAILURES_SHOWN_DEFAULT = 40
PAIR_FAILURES_MAX = 5
SEES_CLIENTS = re.compile("CLIENT (LIST|KILL)", re.IGNORECASE)
CLIENTS_GONE_SECONDS_MAX = 2
PARTS = ("scripts", "random", "tables", "smoke", "cluster", "tracking", "forwarding", "pipelines", "applications")
FORWARDED_PARTS = ("scripts", "random", "tracking", "pipelines")   # that compare in the chosen arrangements
# Scripts and tracking runs assume that database 1 is unsharded.
UNSHARDED_PARTS = ("random", "pipelines")
PIPELINES_SAMPLE = (Variant(2, 3, SPREAD), Variant(3, 1, UNSHARDED))
FORWARDING_SAMPLE = (Variant(2, 1, REPLICA), Variant(3, 3, REPLICA), Variant(2, 3, WHOLE), Variant(3, 1, WHOLE))
# Script files with many commands of several keys. Half of their cases run in `spread`, in place of their turn.
SPREAD_SAMPLE = ("bitmaps.txt", "generic.txt", "hyperloglogs.txt", "lists.txt", "lists_waiting.txt", "sets.txt",
                 "sort.txt", "sorted_set_algebra.txt", "transactions.txt")
RANDOM_SEEDS = (1, 2, 3, 4)
RANDOM_STEPS = 6000
TRACKING_STEP_COST = 6   # in steps of other random runs


class Tally:
    """Counts what passed and prints what failed."""

    def __init__(self, shown_max):
        self.passed = 0
        self.failed = 0
        self.shown_max = shown_max
        self.by_group = {}

    def add(self, group, title, problem):
        """`problem` is None or the text that explains the failure."""
        counts = self.by_group.setdefault(group, [0, 0])
        if problem is None:
            self.passed += 1
            counts[0] += 1
            return
        self.failed += 1
        counts[1] += 1
        if self.failed <= self.shown_max:
            print("FAIL %s\n%s" % (title, problem), flush=True)
        elif self.failed == self.shown_max + 1:
            print("(more failures are only counted; see --failures)", flush=True)

    def join(self, other):
        """What another one counted, in another process."""
        self.passed += other.passed
        self.failed += other.failed
        for group, counts in other.by_group.items():
            mine = self.by_group.setdefault(group, [0, 0])
            mine[0] += counts[0]
            mine[1] += counts[1]

    def summary(self):
        for group, (passed, failed) in self.by_group.items():
            print("  %-28s %4d passed %4d failed" % (group, passed, failed))
        print("%d passed, %d failed" % (self.passed, self.failed), flush=True)


def arguments_parse(argv):
    parser = argparse.ArgumentParser(
        prog="redis-compat/run",
        description="Compares Tarn with redis-server, byte for byte. The server under test is the "
                    "program named by --server or the environment's TARN_SERVER; the reference is Debian's "
                    "redis-server, or the one that the environment's REDIS_SERVER names.")
    parser.add_argument("--server", default=os.environ.get("TARN_SERVER"), help="path of tarn-server")
    parser.add_argument("--self-test", action="store_true", help="redis-server on both sides")
    parser.add_argument("--scripts", metavar="NAMES", help="only these script files (a,b or globs)")
    parser.add_argument("--case", metavar="TEXT", help="only cases whose title contains TEXT")
    parser.add_argument("--protocol", type=int, choices=(2, 3), help="only this protocol")
    parser.add_argument("--workers", type=int, help="only this number of workers")
    parser.add_argument("--arrangements", metavar="NAMES", default=ALONE.name,
                        help="what stands on Tarn's side (a,b): " + ", ".join(ARRANGEMENTS))
    parser.add_argument("--only", metavar="PARTS", help="only these parts (a,b): " + ", ".join(PARTS))
    parser.add_argument("--seed", type=int, help="of the random run; default: some fixed ones")
    parser.add_argument("--steps", type=int, default=RANDOM_STEPS, help="of a random run")
    parser.add_argument("--jobs", type=int, default=2 * int(os.environ.get("JOBS", "2")),
                        help="how much runs at once; default: twice the environment's JOBS (2)")
    parser.add_argument("--show", action="store_true", help="print every reply of the reference")
    parser.add_argument("--failures", type=int, default=FAILURES_SHOWN_DEFAULT,
                        help="how many failures are printed in full")
    options = parser.parse_args(argv)
    for name in options.arrangements.split(","):
        if name not in ARRANGEMENTS:
            parser.error("there is no arrangement %s" % name)
    options.arrangements = [ARRANGEMENTS[name] for name in options.arrangements.split(",")]
    if options.self_test and options.arrangements != [ALONE]:
        parser.error("redis-server has no standalone port")
    if options.only:
        options.parts = options.only.split(",")
        for part in options.parts:
            if part not in PARTS:
                parser.error("there is no part %s" % part)
    elif options.scripts or options.case:
        options.parts = ["scripts"]
    elif options.seed is not None:
        options.parts = ["random"]
    else:
        options.parts = list(PARTS if ALONE in options.arrangements else FORWARDED_PARTS)
    if UNSHARDED in options.arrangements and not set(options.parts) <= set(UNSHARDED_PARTS):
        parser.error("the arrangement unsharded needs --only %s" % ",".join(UNSHARDED_PARTS))
    return options


def variants_of(options):
    """The variants of all chosen arrangements."""
    return [variant for arrangement in options.arrangements for variant in variants_in(arrangement, options)]


def variants_in(arrangement, options):
    """One server has both protocols with one worker, and one each with 3 and with 8: a reply's protocol does
    not depend on the workers. A cluster has both with 1 and with 3. A protocol or a number of workers that is
    asked for goes with all others."""
    protocols = [options.protocol] if options.protocol else [2, 3]
    if arrangement != ALONE:
        workers = [options.workers] if options.workers else [1, 3]
        return [Variant(p, w, arrangement) for p in protocols for w in workers]
    if options.self_test or options.workers:
        return [Variant(p, options.workers or 1) for p in protocols]
    if options.protocol:
        return [Variant(options.protocol, w) for w in (1, 3, 8)]
    return [Variant(2, 1), Variant(3, 1), Variant(2, 3), Variant(3, 8)]


def script_files(names):
    folder = os.path.join(TOP, "scripts")
    files = sorted(f for f in os.listdir(folder) if f.endswith(".txt"))
    if names:
        wanted = names.split(",")
        files = [f for f in files if any(fnmatch.fnmatch(f[:-4], w) for w in wanted)]
        if not files:
            sys.exit("redis-compat/run: no script is called %s" % names)
    return [os.path.relpath(os.path.join(folder, f)) for f in files]


class ScriptRun:
    """All chosen cases in one variant, with servers that are started again when a case needs it."""

    def __init__(self, options, variant, differences, tally):
        self.options = options
        self.variant = variant
        self.differences = differences
        self.tally = tally
        self.pair = None
        self.failures = 0

    def program(self):
        return None if self.options.self_test else self.options.server

    def run(self, cases):
        for case in cases:
            title = "%s:%d %s [%s]" % (case.path, case.line, case.title, self.variant)
            try:
                problem = self.case_run(case)
            except StartError as error:
                problem = "  " + str(error)
                self.failures += 1
            self.tally.add(case.file[:-4], title, problem)
            if self.failures >= PAIR_FAILURES_MAX:
                self.tally.add("servers", str(self.variant), "  gave up: the server does not start")
                return
        if self.pair is not None:
            self.tally.add("servers", "clean end [%s]" % self.variant, self.pair.stop())

    def case_run(self, case):
        fresh = "fresh" in case.options
        if fresh:
            pair = Pair(self.program(), self.variant.workers, case.server_options,
                        arrangement=self.variant.arrangement)
        else:
            if self.pair is None or not self.pair.alive():
                self.pair = Pair(self.program(), self.variant.workers, arrangement=self.variant.arrangement)
            pair = self.pair
            for server in pair.sides:
                server_empty(server, any(SEES_CLIENTS.search(step.text) for step in case.steps))
        try:
            return self.steps_run(case, pair)
        finally:
            if fresh:
                for server in pair.sides:
                    server.kill()

    def steps_run(self, case, pair):
        show = reply_show if self.options.show else None
        run = CaseRun(case, pair, self.variant, self.differences, self.options.self_test, show)
        try:
            mismatches = run.run()
        except OSError as error:
            mismatches = []
            if pair.alive():
                return "  connection failed: %s" % error
        problem = None
        if mismatches:
            problem = "\n".join(mismatch_show(m, self.variant) for m in mismatches[:MISMATCHES_SHOWN])
            if len(mismatches) > MISMATCHES_SHOWN:
                problem += "\n  and %d more mismatches in this case" % (
                    len(mismatches) - MISMATCHES_SHOWN)
        # A crash takes a moment until the process is gone.
        if mismatches and mismatches[-1].got and b"<connection closed>" in bytes_of(mismatches[-1].got):
            time.sleep(0.1)
        if not pair.subject.alive() and pair.reference.alive() and "fresh" not in case.options:
            problem = (problem or "") + "\n  %s ended with status %s\n%s" % (
                pair.subject.label, pair.subject.process.returncode, pair.subject.log_tail())
            pair.subject.kill()
            pair.reference.kill()
            self.pair = None
        return problem


def bytes_of(value):
    return value if isinstance(value, bytes) else value.encode()


def server_empty(server, awaits_clients):
    """Deletes all keys. A case that looks at clients also waits until those of the last case are gone:
    each worker notices the end of its connections by itself."""
    try:
        server.empty()
        connection = Connection(server.port)
        deadline = time.monotonic() + CLIENTS_GONE_SECONDS_MAX
        while (awaits_clients and connection.command("CLIENT", "LIST").raw.count(b" laddr=") > 1 and
               time.monotonic() < deadline):
            time.sleep(0.005)
        connection.end()
    except (OSError, Timeout, Closed, FramingError):
        pass


def reply_show(case, step, outcomes):
    print("%s:%d %s\n    %s" % (case.file, step.line, step.text, bytes_show(outcomes[0].raw)))


def is_chosen(case, variant, options):
    """Whether the case is selected, and can run with this variant and these servers."""
    other = "resp%d" % (5 - variant.protocol)
    return ((not options.case or options.case in case.title) and other not in case.options and
            not (options.self_test and "tarn-only" in case.options) and
            not (variant.arrangement != ALONE and "--cluster-enabled" in case.server_options) and
            all(reference_is(word) for word in case.options if script.REFERENCE_OPTION.fullmatch(word)) and
            ("jemalloc" not in case.options or options.self_test or has_jemalloc(options.server)) and
            not ("outside" in case.options and outside_address() is None))


def is_exempt(case, differences):
    """Whether the case names a row of differences that holds."""
    return any(differences.named(word[len(script.UNLESS_OPTION):]).is_in_force
               for word in case.options if word.startswith(script.UNLESS_OPTION))


def cases_of(variant, options):
    return [c for f in script_files(options.scripts) for c in script.file_read(f, variant.arrangement.adapt)
            if is_chosen(c, variant, options)]


def scripts_part(variant, options, differences, tally):
    cases = [case for case in cases_of(variant, options) if not is_exempt(case, differences)]
    ScriptRun(options, variant, differences, tally).run(cases)


def forwarding_part(variant, turn, options, differences, tally):
    """The short form of all arrangements with a cluster. The variants of FORWARDING_SAMPLE take the cases in
    turn, and each has one random run of either kind. The turns go by the title, so a new case moves no other."""
    cases = [case for case in cases_of(variant, options)
             if zlib.crc32((case.file + case.title).encode()) % len(FORWARDING_SAMPLE) in turns_of(case, turn) and
             not is_in_spread_sample(case) and not is_exempt(case, differences)]
    ScriptRun(options, variant, differences, tally).run(cases)
    short = argparse.Namespace(**{**vars(options), "seed": RANDOM_SEEDS[turn], "steps": options.steps // 2})
    random_part(variant, short, differences, tally)
    tracking_part(variant, short, differences, tally)


def is_in_spread_sample(case):
    """Whether the short form runs the case in `spread`. A case that needs servers of its own keeps its turn."""
    return case.file in SPREAD_SAMPLE and not case.options and zlib.crc32(case.title.encode()) % 2 == 0


def spread_part(variant, options, differences, tally):
    """Some cases and one random run, with keys on three shards."""
    ScriptRun(options, variant, differences, tally).run(filter(is_in_spread_sample, cases_of(variant, options)))
    short = argparse.Namespace(**{**vars(options), "seed": RANDOM_SEEDS[1], "steps": options.steps // 2})
    random_part(variant, short, differences, tally)


def turns_of(case, turn):
    """A case for one protocol also takes the turn of the neighbour in FORWARDING_SAMPLE, which has the other."""
    return (turn, turn ^ 1) if case.options & {"resp2", "resp3"} else (turn,)


def random_part(variant, options, differences, tally):
    """A few fixed seeds, so that a failure is the same for all; utils/soak tries new ones."""
    seeds = RANDOM_SEEDS if options.seed is None else (options.seed,)
    program = None if options.self_test else options.server
    allowed = None if options.self_test else differences
    pair = None
    for seed in seeds:
        title = "random operations, seed %d [%s]" % (seed, variant)
        try:
            if pair is None or not pair.alive():
                pair = Pair(program, variant.workers, random_run.SERVER_OPTIONS,
                            random_run.NEWER_OPTIONS, arrangement=variant.arrangement)
        except StartError as error:
            tally.add("random", title, "  " + str(error))
            return
        problem = random_run.seed_run(pair, variant, seed, options.steps, allowed)
        if problem and not pair.subject.alive():
            problem += "\n" + pair.subject.log_tail()
        tally.add("random", title, problem)
    for server in pair.sides:
        server.kill()


def pipelines_part(variant, options, differences, tally):
    """Long pipelines through an entry node, in strict and in relaxed order."""
    seeds = RANDOM_SEEDS if options.seed is None else (options.seed,)
    pair = Pair(options.server, variant.workers, random_run.SERVER_OPTIONS, random_run.NEWER_OPTIONS,
                arrangement=variant.arrangement)
    try:
        for order, is_relaxed in (("strict", "no"), ("relaxed", "yes")):
            pair.subject.configure("cluster-relaxed", is_relaxed)
            for seed in seeds:
                tally.add("pipelines", "long pipelines in %s order, seed %d [%s]" % (order, seed, variant),
                          pipelines.seed_run(pair, variant, seed, options.steps, differences))
    finally:
        if not pair.subject.alive():
            tally.add("servers", "a node has crashed [%s]" % variant, pair.subject.log_tail())
        for server in pair.sides:
            server.kill()


def applications_part(options, _differences, tally):
    """Real applications on a cluster with default settings, and on a growing one."""
    for run in (applications.applications_on_default_peers, applications.applications_through_growth):
        smoke_tally(run, options.server, "applications: %s" % run.__doc__, tally)


def tables_part(options, differences, tally):
    """What is compared as a whole: options and their defaults, rules of users, the table of commands."""
    pair = Pair(None if options.self_test else options.server, 1, arrangement=ALONE)
    connections = [Connection(server.port) for server in pair.sides]
    tally.add("tables", "options and their defaults are Redis'",
              None if options.self_test else config_check.config_check(connections, differences))
    tally.add("tables", "each form of rule allows what it allows in Redis",
              acl_table.acl_table_check(connections, differences))
    for server in pair.sides:
        server.kill()


def smoke_part(workers, options, _differences, tally):
    """Redis' tools and client libraries, against Tarn alone."""
    program = REDIS_SERVER if options.self_test else options.server
    server = None
    for run in smoke.SMOKES + (smoke.PROGRAM_SMOKES if workers > 1 else ()):
        title = "smoke: %s [workers=%d]" % (run.__doc__, workers)
        try:
            if server is None or not server.alive():
                server = Server(program, (), "server", None if options.self_test else workers)
        except StartError as error:
            tally.add("smoke", title, "  " + str(error))
            return
        smoke_tally(run, server.port, title, tally, server)
    server.kill()


def config_part(options, _differences, tally):
    """Config files and TLS, once."""
    program = REDIS_SERVER if options.self_test else options.server
    for run in smoke.CONFIG_SMOKES + smoke_tls.SMOKES:
        smoke_tally(run, program, "smoke: %s" % run.__doc__, tally)


def cluster_part(options, _differences, tally):
    """Clusters of several nodes."""
    program = REDIS_SERVER if options.self_test else options.server
    for run in cluster.CLUSTER_SMOKES + smoke_tls.CLUSTER_SMOKES + (maintenance.told_client,):
        smoke_tally(run, program, "cluster: %s" % run.__doc__.replace("\n    ", " "), tally)


def cluster_answers_part(options, _differences, tally):
    """Answers of clusters that are down, to scripts, and to transactions."""
    program = REDIS_SERVER if options.self_test else options.server
    for run in (cluster_down.cluster_that_is_down, cluster_scripts.scripts_in_a_cluster,
                cluster_transactions.transactions_in_a_cluster):
        smoke_tally(run, program, "cluster: %s" % run.__doc__, tally)


def moves_part(options, _differences, tally):
    """Client libraries through atomic moves: the short form of redis-compat/moves."""
    run = moves.clients_through_moves
    smoke_tally(run, REDIS_SERVER if options.self_test else options.server, "cluster: %s" % run.__doc__, tally)


def tracking_part(variant, options, differences, tally):
    """Random operations of clients that track."""
    seed = RANDOM_SEEDS[variant.workers % len(RANDOM_SEEDS)] if options.seed is None else options.seed
    pair = Pair(None if options.self_test else options.server, variant.workers, arrangement=variant.arrangement)
    try:
        if variant.arrangement.shards > 1:
            pair.subject.anchor()
        tally.add("tracking", "random operations of clients that track, seed %d [%s]" % (seed, variant),
                  tracking_random.seed_run(pair, variant.protocol, seed, options.steps // TRACKING_STEP_COST,
                                           differences.named("push-order").is_in_force))
    finally:
        for server in pair.sides:
            server.kill()


def caches_part(options, _differences, tally):
    """The caches of client libraries, against Tarn alone."""
    program = REDIS_SERVER if options.self_test else options.server
    for run in (caches.caches_of_a_node, caches.caches_of_a_cluster):
        smoke_tally(run, program, "tracking: %s" % run.__doc__, tally)


def smoke_tally(run, target, title, tally, server=None):
    problem, skipped = smoke.smoke_run(run, target)
    if skipped:
        print("skipped: %s: %s" % (title, skipped), flush=True)
        return
    if problem and server and not server.alive():
        problem += "\n" + server.log_tail()
    tally.add("smoke", title, problem)


def tasks_of(options):
    """What runs by itself, each with servers of its own: (function, arguments before the options),
    what takes longest first."""
    tasks = []
    if "scripts" in options.parts:
        tasks += [(scripts_part, (variant,)) for variant in variants_of(options)]
    if "cluster" in options.parts:
        tasks += [(cluster_part, ()), (cluster_answers_part, ()), (moves_part, ())]
    if "forwarding" in options.parts and not options.self_test:
        tasks += [(forwarding_part, (variant, turn)) for turn, variant in enumerate(FORWARDING_SAMPLE)]
        tasks.append((spread_part, (Variant(3, 3, SPREAD),)))
    if "applications" in options.parts and not options.self_test:
        tasks.append((applications_part, ()))
    if "pipelines" in options.parts and not options.self_test:
        chosen = [variant for variant in variants_of(options) if variant.arrangement != ALONE]
        tasks += [(pipelines_part, (variant,)) for variant in chosen or PIPELINES_SAMPLE]
    if "smoke" in options.parts:
        workers = sorted({variant.workers for variant in variants_of(options)})[:2]  # They take long.
        tasks += [(smoke_part, (count,)) for count in workers]
        tasks.append((config_part, ()))
    if "random" in options.parts:
        tasks += [(random_part, (variant,)) for variant in variants_of(options)]
    if "tracking" in options.parts:
        tasks += [(caches_part, ())] if ALONE in options.arrangements else []
        tasks += [(tracking_part, (variant,)) for variant in variants_of(options)]
    if "tables" in options.parts:
        tasks.append((tables_part, ()))
    return tasks


def differences_read(arrangement=ALONE):
    return Differences(os.path.join(TOP, "allowed-differences.txt"), reference_version(), arrangement.name)


def task_run(task, options):
    """In a process of its own: what it counted, and how often each row of differences was needed."""
    function, arguments = task
    tally = Tally(options.failures)
    differences = differences_read(next((a.arrangement for a in arguments if isinstance(a, Variant)), ALONE))
    function(*arguments, options, differences, tally)
    return tally, {name: row.used for name, row in differences.rows.items()}


def tasks_run(tasks, options, differences, tally):
    """So many at once: they mostly wait."""
    fork = multiprocessing.get_context("fork")
    with concurrent.futures.ProcessPoolExecutor(options.jobs, mp_context=fork) as pool:
        futures = [pool.submit(task_run, task, options) for task in tasks]
        for (function, arguments), future in zip(tasks, futures):
            error = future.exception()
            if error:   # The other tasks still count.
                tally.add("runner", " ".join(map(str, (function.__name__, *arguments))),
                          "".join(traceback.format_exception(type(error), error, error.__traceback__)))
                continue
            counted, used = future.result()
            tally.join(counted)
            for name, count in used.items():
                differences.rows[name].used += count


def main(argv):
    options = arguments_parse(argv)
    if not options.server and not options.self_test:
        sys.exit("redis-compat/run: name the server by TARN_SERVER or --server, or use --self-test")
    if options.server:
        options.server = os.path.abspath(options.server)
        if not os.access(options.server, os.X_OK):
            sys.exit("redis-compat/run: %s is no program" % options.server)
    if "scripts" in options.parts and not any(cases_of(v, options) for v in variants_of(options)):
        sys.exit("redis-compat/run: no case is chosen")
    try:
        differences = differences_read()
    except StartError as error:
        sys.exit("redis-compat/run: %s" % error)
    tally = Tally(options.failures)
    if options.self_test:
        tally.add("runner", "comparisons agree and disagree as they should", self_check.examples_check())
        tally.add("runner", "what differs is reported", self_check.failure_check())
        tally.add("runner", "to choose no case is an error", self_check.choice_check())
    tasks_run(tasks_of(options), options, differences, tally)
    if options.parts == list(PARTS) and not options.self_test and not options.protocol:
        for name in differences.unused():
            print("note: the row %s of allowed-differences.txt was not needed" % name)
    tally.summary()
    return 1 if tally.failed else 0
