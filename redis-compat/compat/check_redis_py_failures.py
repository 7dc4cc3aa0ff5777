"""Writes with redis-py's cluster client while nodes fail, through the node on the port in argv[1], keys of
the tags behind it, until its input ends, and reads a stream of each tag as a group; --no-streams leaves these
out. Then every acknowledged key and entry is read; prints how many there were and how many errors."""

import logging
import select
import sys
import time

from redis.cluster import RedisCluster
from redis.exceptions import RedisClusterException, RedisError

from stream_group import StreamGroup

TIMEOUT_SECONDS = 0.5
PAUSE_SECONDS = 0.01
READ_SECONDS_MAX = 60
# Of keys, and of entries: a machine may be so slow that the failures are over before.
WRITES_MIN = 10


def attempt(function, errors):
    try:
        return function()
    except (RedisClusterException, RedisError) as error:
        errors.append(str(error))
        time.sleep(PAUSE_SECONDS)
        return None


def main():
    """Writes until the input ends, and then checks every acknowledged write."""
    # redis-py logs a traceback for each failure. These would fill the output pipe, and block the writer.
    logging.disable()
    acknowledged = []
    errors = []
    count = 0
    client = None
    while client is None:  # On a busy machine the node may be away before this begins.
        client = attempt(lambda: RedisCluster(
            host="127.0.0.1", port=int(sys.argv[1]), socket_timeout=TIMEOUT_SECONDS,
            socket_connect_timeout=TIMEOUT_SECONDS), errors)
    tags = [word for word in sys.argv[2:] if word != "--no-streams"]
    groups = {tag: StreamGroup(client, lambda work: attempt(work, errors), "{%s}:py:stream" % tag)
              for tag in tags if "--no-streams" not in sys.argv}
    while (len(acknowledged) < WRITES_MIN or not select.select([sys.stdin], [], [], 0)[0] or
           (groups and sum(len(group.added) for group in groups.values()) < WRITES_MIN)):
        for tag in tags:
            key = "{%s}:py:%d" % (tag, count)
            if attempt(lambda: client.set(key, key), errors):
                acknowledged.append(key)
            if tag in groups:
                groups[tag].add(key)
                groups[tag].step()
        count += 1
    for key in acknowledged:
        deadline = time.monotonic() + READ_SECONDS_MAX
        value = attempt(lambda: client.get(key), errors)
        while value is None and errors and time.monotonic() < deadline:
            value = attempt(lambda: client.get(key), errors)
        assert value == key.encode(), "%s is lost: %s" % (key, value)
    for group in groups.values():
        group.finish()
    entries = sum(len(group.added) for group in groups.values())
    print("%d acknowledged, %d entries of streams, %d errors: %s" % (
        len(acknowledged), entries, len(errors), errors[-1:]))


if __name__ == "__main__":
    main()
