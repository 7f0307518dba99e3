"""All that a client can do with the service of calls.py, by grpcio and by grpclib."""

import asyncio
import contextlib
import queue
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import grpc
from bytes_codec import BytesCodec
from grpclib.client import Channel, StreamStreamMethod, StreamUnaryMethod, UnaryStreamMethod, UnaryUnaryMethod
from grpclib.const import Status
from grpclib.exceptions import GRPCError, StreamTerminatedError
from lab.waiting import wait_for

MESSAGES = [b"", b"a", b"b" * 100_000]
FAILURE = "no such thing: 100 % sure, größer"
SECONDS = 60


class CallError(Exception):
    """The status of a call, whichever library made it."""

    def __init__(self, status: str, message: str | None = None, reason: object = None) -> None:
        super().__init__(status, message, reason)
        self.status = status


class Grpcio:
    def __init__(self, place: str) -> None:
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        self.channel = grpc.insecure_channel(place, options=options)

    @contextlib.contextmanager
    def method(self, name: str, timeout: float = SECONDS) -> Iterator[Callable[[Any], Any]]:
        kind = {"Parts": "unary_stream", "Join": "stream_unary", "Talk": "stream_stream"}.get(name, "unary_unary")
        call = getattr(self.channel, kind)(f"/test.Calls/{name}")
        try:
            # Nobody has a virtual address for a moment while it moves.
            yield lambda request: call(request, timeout=timeout, wait_for_ready=True)
        except grpc.RpcError as error:
            fields = {field.key: field.value for field in error.trailing_metadata() or ()}
            raise CallError(error.code().name, error.details(), fields.get("x-reason")) from error

    def call(self, name: str, messages: Sequence[bytes], timeout: float = SECONDS) -> list[bytes]:
        with self.method(name, timeout) as method:
            answer = method(iter(messages) if name in {"Join", "Talk"} else messages[0])
            return [answer] if isinstance(answer, bytes) else list(answer)

    def talk_and_cancel(self) -> None:
        said: queue.Queue[bytes | None] = queue.Queue()
        with self.method("Talk") as method, contextlib.ExitStack() as stack:
            stack.callback(said.put, None)
            call = method(iter(said.get, None))
            for message in MESSAGES:
                said.put(message)
                assert next(call) == message
            call.cancel()

    def close(self) -> None:
        self.channel.close()


class Grpclib:
    def __init__(self, place: str) -> None:
        async def connect() -> Channel:
            host, port = place.split(":")
            return Channel(host, int(port), codec=BytesCodec())

        self.loop = asyncio.new_event_loop()
        self.channel = self.loop.run_until_complete(connect())

    async def attempt(self, name: str, steps: Callable[[Any], Any], seconds: float) -> object:
        kinds = {"Parts": UnaryStreamMethod, "Join": StreamUnaryMethod, "Talk": StreamStreamMethod}
        method: Any = kinds.get(name, UnaryUnaryMethod)(self.channel, f"/test.Calls/{name}", bytes, bytes)
        stream = method.open(timeout=seconds)
        try:
            async with stream:
                return await steps(stream)
        except GRPCError as error:
            # Where it has closed the connection, it makes up an error of what had come.
            if isinstance(error.__context__, StreamTerminatedError):
                raise error.__context__ from None
            reason = (stream.trailing_metadata or {}).get("x-reason")
            raise CallError(error.status.name, error.message, reason) from error

    def run(self, name: str, steps: Callable[[Any], Any], timeout: float = SECONDS) -> Any:  # noqa: ANN401
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                return self.loop.run_until_complete(self.attempt(name, steps, timeout))
            except ConnectionRefusedError:
                # It has no wait_for_ready.
                if time.monotonic() > deadline:
                    raise
            except TimeoutError as error:
                raise CallError(Status.DEADLINE_EXCEEDED.name) from error
            except (StreamTerminatedError, ConnectionError) as error:
                raise CallError(Status.UNAVAILABLE.name, str(error)) from error
            except AttributeError as error:
                # It begins a call on a connection that it has closed while it was connecting.
                if error.name != "_transport":
                    raise
                raise CallError(Status.UNAVAILABLE.name, str(error)) from error

    def call(self, name: str, messages: Sequence[bytes], timeout: float = SECONDS) -> list[bytes]:
        async def steps(stream: Any) -> list[bytes]:  # noqa: ANN401
            for number, message in enumerate(messages, 1):
                await stream.send_message(message, end=number == len(messages))
            return [answer async for answer in stream]

        return list(self.run(name, steps, timeout))

    def talk_and_cancel(self) -> None:
        async def steps(stream: Any) -> None:  # noqa: ANN401
            for message in MESSAGES:
                await stream.send_message(message)
                reply = await stream.recv_message()
                if reply is None:
                    # The call has ended early, and its trailers say why.
                    await stream.end()
                    await stream.recv_trailing_metadata()
                assert reply == message
            await stream.cancel()

        self.run("Talk", steps)

    def close(self) -> None:
        self.channel.close()
        self.loop.close()


Library = Grpcio | Grpclib
LIBRARIES: dict[str, Callable[[str], Library]] = {"grpcio": Grpcio, "grpclib": Grpclib}


def failure(library: Library, name: str, status: str, timeout: float = SECONDS) -> CallError:
    """Of a call that has to end with this status."""
    try:
        library.call(name, [b""], timeout)
    except CallError as error:
        if error.status != status:
            raise
        return error
    raise AssertionError(f"{name} did not fail")


def make_all_calls(library: Library) -> None:
    for message in MESSAGES:
        assert library.call("One", [message]) == [message]
    assert library.call("Parts", [b"x"]) == [b"x"] * 3
    assert library.call("Join", MESSAGES) == [b"".join(MESSAGES)]
    assert library.call("Talk", MESSAGES) == MESSAGES
    library.talk_and_cancel()
    error = failure(library, "Fail", "NOT_FOUND")
    assert error.args[1:] == (FAILURE, "test"), error
    failure(library, "Wait", "DEADLINE_EXCEEDED", timeout=0.02)


class Callers:
    """Make all calls again and again, each on a connection of its own, until they are closed."""

    def __init__(self, library: str, place: str, count: int) -> None:
        self.rounds = [0] * count
        self.interrupted: list[CallError] = []
        self.wrong: list[Exception] = []
        self.over = threading.Event()
        self.threads = [threading.Thread(target=self.run, args=(library, place, number)) for number in range(count)]
        for thread in self.threads:
            thread.start()

    def run(self, name: str, place: str, number: int) -> None:
        with contextlib.closing(LIBRARIES[name](place)) as library:
            while not self.over.is_set() and not self.wrong:
                try:
                    make_all_calls(library)
                    self.rounds[number] += 1
                except CallError as error:
                    (self.interrupted if error.status == "UNAVAILABLE" else self.wrong).append(error)
                except Exception as error:  # noqa: BLE001  The thread that waits raises it.
                    self.wrong.append(error)

    def wait_for_rounds(self) -> None:
        """Until each has made all calls once more."""
        before = [*self.rounds]
        wait_for(
            "answers",
            lambda: bool(self.wrong) or all(self.rounds[n] > old + 1 for n, old in enumerate(before)),
            SECONDS,
        )
        if self.wrong:
            raise self.wrong[0]

    def close(self) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join(SECONDS)
