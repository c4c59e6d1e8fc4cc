"""A service that logs, for test_logs.py."""

import asyncio
import logging

import weir

app = weir.App()
log = logging.getLogger(__name__)
log.setLevel(logging.DEBUG)


@app.handle("shop/item#thread")
def thread(ctx: weir.Context) -> None:
    log.debug("in a thread for %s", ctx.key)
    logging.getLogger("library").info("below the level")


@app.handle("shop/item#task")
async def task(ctx: weir.Context) -> None:
    await asyncio.sleep(0.05)  # while other keys run
    log.info("in a task for %s", ctx.key)


@app.handle("shop/item#fail")
async def fail(ctx: weir.Context) -> None:
    log.warning("about to fail \udcff")
    raise RuntimeError("declined")


@app.handle("shop/item#flood")
async def flood(ctx: weir.Context) -> None:
    for _ in range(5000):  # more than a result may have
        log.info("x" * 10_000)


if __name__ == "__main__":
    app.serve()
