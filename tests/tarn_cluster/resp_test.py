"""The RESP client, against a scripted server."""

import socket
import threading
import unittest
from contextlib import suppress
from unittest import mock

from tarn_cluster.connection.link import Access, Address, DatabaseLink, Link, NodeError, Refusal, RejectedError
from tarn_cluster.connection.resp import Connection, encode
from tarn_cluster.connection.wire import Wire


class Client(unittest.TestCase):
    """Each test is named after what it proves."""

    def serve(self, *connections: list[bytes]) -> tuple[Address, list[bytes]]:
        """Answers each request of each connection with the next reply, and then closes it. Also returns the requests."""
        listener, requests = self.enterContext(socket.create_server(("127.0.0.1", 0))), []

        def answer() -> None:
            for replies in connections:
                with suppress(OSError), listener.accept()[0] as client:
                    for reply in replies:
                        requests.append(client.recv(1 << 16))
                        client.sendall(reply)
        threading.Thread(target=answer, daemon=True).start()
        return Address(*listener.getsockname()), requests

    def test_all_types_are_parsed(self) -> None:
        address, _ = self.serve([b"*6\r\n+OK\r\n:-7\r\n$4\r\n\r\n\r\n\r\n$-1\r\n*1\r\n*0\r\n-ERR bad\r\n"])
        *values, error = Link(address, Access()).ask("EXEC")
        self.assertEqual(values, [b"OK", -7, b"\r\n\r\n", None, [[]]])
        self.assertEqual((type(error), str(error)), (Refusal, "bad"))

    def test_a_truncated_or_foreign_reply_is_a_rejection(self) -> None:
        for reply in (b"", b"+OK", b"$5\r\nabc", b"*2\r\n:1\r\n", b":x\r\n", b"HTTP/1.1 400 Bad Request\r\n"):
            with self.assertRaisesRegex(RejectedError, "does not answer", msg=reply):
                Link(self.serve([reply])[0], Access()).ask("PING")

    def test_an_interrupted_request_leaves_no_reply_for_the_next(self) -> None:
        link = Link(self.serve([b"+first\r\n"], [b"+second\r\n"])[0], Access())
        with mock.patch.object(Connection, "read_replies", side_effect=KeyboardInterrupt), self.assertRaises(KeyboardInterrupt):
            link.ask("PING")
        self.assertEqual(link.ask("PING"), b"second")

    def test_a_new_connection_logs_in_and_selects_again(self) -> None:
        setup = [b"+OK\r\n", b"+OK\r\n+OK\r\n"]
        address, requests = self.serve([*setup, b""], [*setup, b":1\r\n"])
        link = DatabaseLink(address, Access("me", "secret"), 3)
        self.assertRaises(NodeError, link.ask, "DBSIZE")
        self.assertEqual(link.ask("DBSIZE"), 1)
        self.assertEqual(requests[3:], [encode("AUTH", "me", "secret"),
                                        encode("CLIENT", "CAPA", "databases") + encode("SELECT", 3), encode("DBSIZE")])

    def test_a_full_server_is_asked_once_for_a_reserved_connection(self) -> None:
        full = [b"-ERR max number of clients reached\r\n"]
        address, requests = self.serve(full, [b"+PONG\r\n"])
        self.assertEqual(Link(address, Access()).ask("PING"), b"PONG")
        self.assertEqual(requests, [encode("PING"), b"*-1\r\n" + encode("PING")])
        self.assertRaisesRegex(RejectedError, "max number", Link(self.serve(full, full)[0], Access()).ask, "PING")

    def test_a_wire_does_not_connect_again(self) -> None:
        wire = Wire(self.serve([b""], [b"+PONG\r\n"])[0], Access())
        for _ in range(2):
            self.assertRaises(NodeError, wire.ask, "PING")
