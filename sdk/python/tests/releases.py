"""A service whose types depend on the variable RELEASE."""

import os
from datetime import timedelta

from pydantic import AliasChoices, Field, create_model

import weir

_OLD_NAME = Field(0, validation_alias=AliasChoices("balance", "cents"))
_FIELDS: dict[str, dict[str, object]] = {
    "first": {"cents": (int, 0)},
    "tier": {"cents": (int, 0), "tier": (str, "basic")},
    "renamed": {"balance": (int, 0)},
    "aliased": {"balance": (int, _OLD_NAME)},
    "both": {"cents": (int, 0), "balance": (int, 0)},
    "narrowed": {"cents": (int, Field(0, le=50))},
}
release = os.environ.get("RELEASE", "first")
fields = _FIELDS.get(release, _FIELDS["first"])
total = next(iter(fields))
Account = create_model("Account", **fields)  # type: ignore[call-overload]

app = weir.App()
account = weir.value(
    "wallet" if release == "moved" else "account", Account, default=Account()
)


@app.handle("shop/account")
def add(ctx: weir.Context, cents: int) -> int:
    value = account.get(ctx)
    setattr(value, total, getattr(value, total) + cents)
    return int(getattr(value, total))


@app.handle("shop/account#promise")
def promise(ctx: weir.Context) -> None:
    amount = Account(**{total: 50})
    ctx.send_after(timedelta(days=1), "shop/account#credit", ctx.key, amount)


@app.handle("shop/account#raw")
def raw(ctx: weir.Context, body: bytes) -> None:
    ctx.send_after(timedelta(days=1), "shop/account#credit", ctx.key, body)


@app.handle("shop/account#late")
def late(ctx: weir.Context) -> None:
    weir.value("late", int).set(ctx, 1)


if release != "unpaid":

    @app.handle_internal("shop/account#credit")
    def credit(ctx: weir.Context, amount: Account) -> None:  # type: ignore[valid-type]
        pass


if __name__ == "__main__":
    app.serve()
