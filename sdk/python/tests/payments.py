"""A service with side effects, which runs on the SDK of 0.6.0 too."""

import threading
from pathlib import Path

import weir

app, count = weir.App(), weir.value("count", int, default=0)


@app.handle("shop/merchant")
def pay(ctx: weir.Context, payment: int) -> None:
    count.set(ctx, count.get(ctx) + 1)
    ctx.send("shop/total", "all")
    if payment % 20 == 19:
        raise weir.TerminalError(402, "declined")
    with open("calls", "a") as provider:
        print(payment, file=provider)


@app.handle("shop/total")
def total(ctx: weir.Context) -> None:
    count.set(ctx, count.get(ctx) + 1)


@app.handle("shop/order")
def order(ctx: weir.Context, n: int) -> None:
    ctx.send("shop/order#charge", ctx.key, n)


@app.handle_internal("shop/order#charge")
def charge(ctx: weir.Context, n: int) -> None:
    with open("calls", "a") as provider:
        print(n, ctx.id, file=provider)
    if n == 5 and not Path("gate").exists():
        Path("gate").touch()
        threading.Event().wait()  # until the test kills the process


if __name__ == "__main__":
    app.serve()
