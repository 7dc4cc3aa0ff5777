"""RQ with its default settings. compat/applications.py describes the roles and their output."""

import os
import sys
import time

import redis
import rq

BACKLOG = 10


def produce(queue: rq.Queue) -> None:
    """Adds pairs of jobs. The second depends on the first, which makes RQ use WATCH on several keys."""
    number = 0
    while not os.path.exists("stop"):
        if len(queue) < BACKLOG:
            job = None
            for _ in range(2):
                job = queue.enqueue("os.write", 1, b"done %d\n" % number, depends_on=job)
                print(f"added {number}", flush=True)
                number += 1
        time.sleep(0.1)


def work(queue: rq.Queue) -> None:
    """Runs each job in a child process, until SIGTERM."""
    rq.Worker([queue], connection=queue.connection).work(logging_level="WARNING")


def verify(queue: rq.Queue) -> None:
    """Checks that only finished jobs are left."""
    assert queue.finished_job_registry.count > 0
    for jobs in (queue, queue.started_job_registry, queue.deferred_job_registry, queue.failed_job_registry):
        assert not jobs.get_job_ids(), jobs.key


if __name__ == "__main__":
    ROLES = {"produce": produce, "work": work, "verify": verify}
    ROLES[sys.argv[1]](rq.Queue(connection=redis.Redis("127.0.0.1", int(sys.argv[2]))))
