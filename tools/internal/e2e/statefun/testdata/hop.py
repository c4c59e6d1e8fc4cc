"""The first hop of the chain in statefun_test.go, a greeter and a counter."""

import os
from datetime import timedelta

import statefun as sf
from aiohttp import web

functions = sf.StatefulFunctions()
handler = sf.RequestReplyHandler(functions)
COUNT = sf.ValueSpec("count", sf.IntType, expire_after_call=timedelta(hours=1))


@functions.bind("py/hop", specs=[COUNT])
def hop(context: sf.Context, message: sf.Message) -> None:
    key = context.address.id
    if context.caller:
        record = sf.kafka_egress_message(
            typename="chain/out", topic="out", key=key, value=message.as_string()
        )
        context.send_egress(record)
        return
    count = context.storage.count = (context.storage.count or 0) + 1
    text = f"{message.raw_value().decode()} {count}"
    context.send(sf.message_builder("js/hop", key, str_value=text))
    if count == 1:
        for token in "kept", "cancelled":
            timer = sf.message_builder("py/hop", key, str_value=f"py {token}")
            context.send_after(timedelta(milliseconds=200), timer, token)
        context.cancel_delayed_message("cancelled")


@functions.bind("py/greeter")
def greet(context: sf.Context, message: sf.Message) -> None:
    name = message.as_type(sf.make_json_type("py/Greet"))["name"]
    record = sf.egress_message_builder(
        "io.statefun.playground/egress",
        {"topic": "greetings", "payload": f"{name} {message.value_typename()}"},
        sf.make_json_type("io.statefun.playground/EgressRecord"),
    )
    context.send_egress(record)


@functions.bind("py/count", specs=[sf.ValueSpec("count", sf.LongType)])
def counter(context: sf.Context, message: sf.Message) -> None:
    count = context.storage.count = (context.storage.count or 0) + 1
    to = context.caller
    context.send(sf.message_builder(to.typename, to.id, long_value=count))


async def handle(request: web.Request) -> web.Response:
    body = await handler.handle_async(await request.read())
    return web.Response(body=body, content_type="application/octet-stream")


app = web.Application()
app.router.add_post("/{name}", handle)
web.run_app(app, host="127.0.0.1", port=int(os.environ["PORT"]))
