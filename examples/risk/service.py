"""Serves functions to Weir, and sends their replies and terminal errors."""

import os
import traceback
from pathlib import Path

from aiohttp import web
from statefun import (
    Context,
    RequestReplyHandler,
    StatefulFunctions,
    Type,
    message_builder,
)


def reply(context: Context, value: object, value_type: Type) -> None:
    """Replies to a request or call. Records, timers and messages take no reply."""
    to = context.caller
    if to and to.typename == "weir/caller":
        context.send(
            message_builder(to.typename, to.id, value=value, value_type=value_type)
        )


def reject(context: Context, status: int, text: str) -> None:
    """Fails the message with a status from 400 to 499, without effects or retries."""
    context.send(message_builder("weir/error", str(status), str_value=text))


def describe(error: Exception) -> str:
    """Returns the text for Weir's logs and dead letters, with a line of this project."""
    project = Path(__file__).parent
    frame = [
        frame
        for frame in traceback.extract_tb(error.__traceback__)
        if project in Path(frame.filename).parents
        and "site-packages" not in Path(frame.filename).relative_to(project).parts
    ][-1]
    source = f"{Path(frame.filename).name}:{frame.lineno}"
    return f"{type(error).__name__}: {error} ({source})"


def serve(functions: StatefulFunctions) -> None:
    """Listens on LISTEN_HOST and PORT until the process is stopped."""
    handler = RequestReplyHandler(functions)

    async def handle(request: web.Request) -> web.Response:
        body = await request.read()
        try:
            result = await handler.handle_async(body)
        except Exception as error:
            raise web.HTTPInternalServerError(text=describe(error)) from error
        return web.Response(body=result, content_type="application/octet-stream")

    app = web.Application(client_max_size=32 << 20)
    app.router.add_post("/statefun", handle)
    web.run_app(
        app,
        host=os.environ.get("LISTEN_HOST", "127.0.0.1"),
        port=int(os.environ.get("PORT", "8000")),
        backlog=1024,
    )
