"""The registry of handlers, and the ASGI application that runs them."""

import asyncio
import contextvars
import functools
import logging
import os
import re
import sys
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from concurrent.futures import ThreadPoolExecutor
from time import monotonic
from typing import Any

from weir import _batch, _logs, _wire
from weir._batch import Batch
from weir._context import Context
from weir._errors import TerminalError, terminal_of
from weir._handler import Access, Handler
from weir._types import Types

_Receive = Callable[[], Awaitable[Mapping[str, Any]]]
_Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]

_NAME = "[A-Za-z0-9._-]{1,255}"
_TARGET = re.compile(f"({_NAME}/{_NAME})(?:#({_NAME}))?")
_WRONG_PROTOCOL = (
    b"this service uses Weir's SDK; set protocol: weir on its endpoint in module.yaml,"
    b" which needs Weir 0.6.0 or later"
)
_BUSY = b"a handler is still running for this key"  # Weir recognizes this text
_OTHER_TYPES = (
    b"the service has the types %b, but the job has %b; messages wait until you run"
    b" weir deploy for this code, or start the code that was deployed"
)
_log = logging.getLogger("weir")


class App:
    """An ASGI application that serves handlers to Weir on any path.

    Handlers that are not async run in a pool of at most `threads` threads.
    """

    _describing = False  # the process must print the types and exit

    def __init__(self, *, threads: int = 256) -> None:
        self._functions: dict[str, dict[bytes, Handler]] = {}
        self._targets: dict[str, Handler] = {}
        self._running: dict[tuple[str, str], Batch] = {}  # by function and key
        self._pool = ThreadPoolExecutor(threads, thread_name_prefix="weir")

    def handle[F: Callable[..., Any]](self, target: str) -> Callable[[F], F]:
        """Registers "namespace/name" or "namespace/name#handler".

        The annotations of the input and the result select their codecs.
        """
        return self._register(target, "write")

    def handle_read[F: Callable[..., Any]](self, target: str) -> Callable[[F], F]:
        """Registers a named handler for GET, which cannot change state or send."""
        return self._register(target, "read")

    def handle_internal[F: Callable[..., Any]](self, target: str) -> Callable[[F], F]:
        """Registers a named handler that HTTP clients cannot call."""
        return self._register(target, "internal")

    def _register[F: Callable[..., Any]](
        self, target: str, access: Access
    ) -> Callable[[F], F]:
        match = _TARGET.fullmatch(target) if isinstance(target, str) else None
        if not match or (access != "write" and not match[2]):
            form = "namespace/name" + (
                "[#handler]" if access == "write" else "#handler"
            )
            raise ValueError(
                f"handler {target!r}: write {form}, with A-Z a-z 0-9 . _ -"
            )

        def register(call: F) -> F:
            handler = Handler(target, access, call, sys._getframe(1).f_locals)
            handlers = self._functions.setdefault(match[1], {})
            if handlers.setdefault((match[2] or "").encode(), handler) is not handler:
                raise ValueError(f"handler {target} is registered twice")
            self._targets[target] = handler
            return call

        return register

    @functools.cached_property
    def _types(self) -> Types:
        return Types(self._functions)

    def serve(self) -> None:
        """Runs uvicorn on LISTEN_HOST (127.0.0.1) and PORT (8000) until it is stopped."""
        if App._describing:
            sys.exit('call app.serve() only under `if __name__ == "__main__":`')
        import uvicorn

        uvicorn.run(
            self,
            host=os.environ.get("LISTEN_HOST", "127.0.0.1"),
            port=int(os.environ.get("PORT", "8000")),
            timeout_keep_alive=75,  # longer than Weir keeps a connection
            log_level="warning",
            access_log=False,
            proxy_headers=False,
            server_header=False,
            date_header=False,
        )

    async def __call__(
        self, scope: Mapping[str, Any], receive: _Receive, send: _Send
    ) -> None:
        if scope["type"] == "lifespan":
            for _ in "startup", "shutdown":
                await send({"type": (await receive())["type"] + ".complete"})
        if scope["type"] != "http":
            return
        chunks, more = [], True
        while more:
            event = await receive()
            if event["type"] == "http.disconnect":
                return
            chunks.append(event.get("body", b""))
            more = event.get("more_body", False)
        if scope["method"] == "POST":
            status, body = await self._respond(b"".join(chunks))
        else:
            status, body = (200 if scope["method"] in ("GET", "HEAD") else 405), b""
        kind = b"application/octet-stream" if status == 200 else b"text/plain"
        headers = [(b"content-type", kind), (b"content-length", b"%d" % len(body))]
        if status == 503 and body != _BUSY:  # so that a retry can reach another replica
            headers.append((b"connection", b"close"))
        await send(
            {"type": "http.response.start", "status": status, "headers": headers}
        )
        await send({"type": "http.response.body", "body": body})

    async def _respond(self, body: bytes) -> tuple[int, bytes]:
        try:
            message = dict(_wire.fields(body))
            request = message.get(_batch.TYPED_REQUEST, message.get(_batch.REQUEST))
            if request is None:
                return 501, _WRONG_PROTOCOL  # Weir keeps the messages, and retries
            batch = Batch(request)
        except ValueError, LookupError, TypeError, AttributeError:
            return 400, b"the body is not a request from Weir"
        if batch.types:
            if batch.types != self._types.hash:
                return 503, _OTHER_TYPES % (self._types.hash, batch.types)
            batch.described = self._types
            batch.notes.append(_wire.field(_batch.TYPES, batch.types))
        _logs.collect(batch)
        if not batch.invocations:
            return 200, batch.result()
        address = batch.function, batch.key
        earlier = self._running.setdefault(address, batch)
        if earlier is not batch:
            earlier.abandon()
            return 503, _BUSY
        batch.task = task = asyncio.current_task()
        try:
            await self._run(batch)
            return 200, batch.result()
        except (Exception, SystemExit, asyncio.CancelledError) as error:
            if task and not batch.task:  # `abandon` has cancelled it
                task.uncancel()
                return 503, _BUSY
            if isinstance(error, asyncio.CancelledError) and task and task.cancelling():
                raise  # the server is stopping, which is not the message's fault
            if not terminal_of(error):
                _log.exception("%s failed for key %r", batch.function, batch.key)
            return 200, batch.failure(error)
        finally:
            batch.task = None  # the task's context refers to the batch
            if batch.thread and not batch.thread.done():  # a thread outlives its task
                batch.stop_at = 0
                batch.thread.add_done_callback(lambda _: self._running.pop(address))
            else:
                del self._running[address]

    async def _run(self, batch: Batch) -> None:
        """Runs the messages in order while there is time, and raises the first failure."""
        batch.receivers = self._targets
        handler = self._next(batch)
        while handler:
            if not handler.is_async:
                run = contextvars.copy_context().run
                batch.thread = self._pool.submit(run, self._run_sync, batch)
                handler = await asyncio.wrap_future(batch.thread)
                continue
            invocation = batch.invocations[batch.at]
            ctx = Context(batch, invocation, batch.read_only)
            try:
                result = await handler.call(ctx, *handler.arguments(invocation))
            finally:
                ctx._ended = True
            handler.finish(ctx, result)
            batch.advance()
            handler = self._next(batch)

    def _run_sync(self, batch: Batch) -> Handler | None:
        """Runs messages with one switch of threads, and returns the next async handler."""
        while (handler := self._next(batch)) and not handler.is_async:
            invocation = batch.invocations[batch.at]
            ctx = Context(batch, invocation, batch.read_only)
            try:
                result = handler.call(ctx, *handler.arguments(invocation))
            except StopIteration as error:  # a future cannot hold it, and would hang
                raise RuntimeError("the handler raised StopIteration") from error
            finally:
                ctx._ended = True
            handler.finish(ctx, result)
            batch.advance()
        return handler

    def _next(self, batch: Batch) -> Handler | None:
        """Returns the handler of the next message, or None if the batch has ended."""
        if batch.at == len(batch.invocations) or monotonic() >= batch.stop_at:
            return None
        invocation = batch.invocations[batch.at]
        name, flags = (
            invocation.get(_batch.HANDLER, b""),
            invocation.get(_batch.FLAGS, 0),
        )
        handlers = self._functions.get(batch.function, {})
        handler = handlers.get(name)
        if not handler or (handler.access == "internal" and flags & _batch.PUBLIC):
            target = f"{batch.function}#{name.decode(errors='replace')}".rstrip("#")
            text = f"the service has no handler {target}"
            if not flags & _batch.AWAITS_REPLY:
                if batch.types:  # every replica that accepts it has the same handlers
                    raise TerminalError(404, text)
                raise LookupError(text)  # a retry may reach a newer replica
            public = [h.name for h in handlers.values() if h.access != "internal"]
            raise TerminalError(404, f"{text} for requests; it has {public}")
        if handler.access != "read":
            if flags & _batch.READ_ONLY:
                raise TerminalError(405, f"{handler.name} is not read-only; use POST")
            return handler
        if not flags & _batch.AWAITS_REPLY or _batch.METHOD in invocation:
            raise TerminalError(405, f"{handler.name} is read-only; use GET or POST")
        batch.read_only = True  # a request is a batch of its own
        return handler
