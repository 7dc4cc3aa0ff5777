"""The reply of PUBLISH counts only subscribers that get the message, and dropped messages have a metric."""

from typing import Any, List

import advice
import redis
from advice import eventually
from compat.server import port_pick

DROPPED = "tarn_pubsub_dropped_messages"
LARGE = b"x" * (32 << 20)


class Publish(advice.Scenarios):
    """Each test is named after what it proves."""

    def test_dropped_messages_count_in_the_metric_and_not_in_the_reply(self) -> None:
        ports = {self.start(f"cluster-standalone-port {port}", "cluster-node-timeout 15000",
                            "client-output-buffer-limit pubsub 0 0 0"): port for port in (port_pick(), port_pick())}
        entry, other = self.create(2, shards=2)
        client = redis.Redis("127.0.0.1", ports[entry])
        subscriber = redis.Connection("127.0.0.1", ports[other], socket_timeout=advice.PATIENCE_SECONDS)
        self.addCleanup(client.connection_pool.disconnect)
        self.addCleanup(subscriber.disconnect)

        def expect_received(count: Any) -> None:
            client.publish("news", "end")
            messages: List[bytes] = list(iter(lambda: subscriber.read_response()[2], b"end"))
            self.assertEqual(messages.count(LARGE), count)

        for prefix in ("", "S"):
            subscriber.send_command(prefix + "SUBSCRIBE", "news")
            subscriber.read_response()
            with self.assertRaisesRegex(redis.ResponseError, "exceeds the limit"):
                client.execute_command(prefix + "PUBLISH", "news", LARGE)
        expect_received(entry.ask("PUBLISH", "news", LARGE))
        self.assertEqual(entry.info(DROPPED), "1")
        # The other node has the key "a", so it runs these.
        expect_received(client.pipeline().set("a", 1).publish("news", LARGE).execute()[1])
        expect_received(client.eval("return redis.call('SPUBLISH', 'news', ARGV[1])", 1, "a", LARGE))
        self.assertEqual(other.info(DROPPED), "2")

        other.kill()
        eventually(lambda: entry.info("tarn_cluster_links") == "0")
        entry.ask("CONFIG", "RESETSTAT")
        entry.ask("PUBLISH", "news", "unheard")
        eventually(lambda: entry.info(DROPPED) == "1")
