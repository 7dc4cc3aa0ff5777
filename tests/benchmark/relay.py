"""A TCP relay that simulates network latency on loopback. It needs neither privileges nor the kernel's netem."""

from __future__ import annotations

import asyncio
import selectors
import threading
from contextlib import closing, suppress
from functools import partial

READ_BYTES = 1 << 20


class Relay:
    """Forwards connections in a background thread, with unlimited bandwidth. Use it as a context manager."""

    def __init__(self) -> None:
        self.round_trip_seconds = 0.0   # may be changed at any time
        # epoll would round each delay up to a whole millisecond.
        self.loop = asyncio.SelectorEventLoop(selectors.SelectSelector())
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.listeners: list[asyncio.Server] = []

    def __enter__(self) -> Relay:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        asyncio.run_coroutine_threadsafe(self.close(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()

    def add(self, target: int) -> int:
        """Returns a new port whose connections are relayed to the port `target`."""
        start = asyncio.start_server(partial(self.serve, target), "127.0.0.1", 0)
        self.listeners.append(asyncio.run_coroutine_threadsafe(start, self.loop).result())
        return int(self.listeners[-1].sockets[0].getsockname()[1])

    async def close(self) -> None:
        """Closes all listeners and connections."""
        for listener in self.listeners:
            listener.close()
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def serve(self, target: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Relays one accepted connection in both directions."""
        with closing(writer), suppress(OSError, asyncio.CancelledError):
            target_reader, target_writer = await asyncio.open_connection("127.0.0.1", target)
            await asyncio.gather(self.copy(reader, target_writer), self.copy(target_reader, writer))

    async def copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        """Delivers each chunk, and finally the end of the stream, half a round trip after its arrival."""
        chunks: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue()

        async def receive() -> None:
            with suppress(OSError):
                while received := await source.read(READ_BYTES):
                    chunks.put_nowait((self.loop.time(), received))
            chunks.put_nowait((self.loop.time(), b""))

        receiver = asyncio.create_task(receive())
        with closing(target):
            while True:
                arrival, chunk = await chunks.get()
                await asyncio.sleep(arrival + self.round_trip_seconds / 2 - self.loop.time())
                if not chunk or target.is_closing():
                    break
                target.write(chunk)
        receiver.cancel()
