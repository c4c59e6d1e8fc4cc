"""A Decimal keeps its digits, and only a declared strict=False relaxes validation."""

import json
import random
from collections import deque
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from functools import reduce
from itertools import permutations
from operator import or_
from types import GenericAlias
from typing import Annotated, Any, NamedTuple

import pytest
from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    Json,
    TypeAdapter,
    model_validator,
)
from test_sdk import harness

import weir
from weir._codec import Codec, explain

LONG = "12345678901234567.89"


def read(annotation: Any, text: str) -> Any:
    return Codec(annotation).from_json(text.encode())


@dataclass
class Fee:
    amount: Decimal


class Pair(NamedTuple):
    amount: Decimal


class Transfer(BaseModel):
    amount: Decimal = Field(alias="Amount", gt=0)
    rate: float = Field(default=0, le=1.5)
    fees: list[Fee] = []
    extra: Any = None
    refund: "Transfer | None" = None


class Renamed(BaseModel):
    amount: Decimal
    on: date

    @model_validator(mode="before")
    @classmethod
    def upgrade(cls, data: dict[str, Any]) -> dict[str, Any]:
        return {"amount": data["sum"], "on": data["on"]}


class OwnInit(BaseModel):
    fee: Fee

    def __init__(self, **data: Any) -> None:
        super().__init__(**data)


@pytest.mark.parametrize(
    "number", [LONG, "1.123456789012345678", "19.90", "5.0", "-0.0", "1E-400", "7"]
)
@pytest.mark.parametrize(
    ("annotation", "text", "get"),
    [
        (Fee, '{"amount":%s}', lambda v: v.amount),
        (Fee, '{"amount":"%s"}', lambda v: v.amount),
        (Fee, '{"note":"\\" 19.9 \\\\","amount":%s}', lambda v: v.amount),
        (Pair, "[%s]", lambda v: v.amount),
        (dict[str, Decimal | None], '{"type":%s}', lambda v: v["type"]),
        (list[Decimal | str], "[%s]", lambda v: v[0]),
        (Renamed, '{"was":19.9,"sum":%s,"on":"2030-01-01"}', lambda v: v.amount),
        (list[Json[Fee]], '["{\\"amount\\":%s}"]', lambda v: v[0].amount),
        (
            Transfer,
            '{"Amount":1,"refund":{"Amount":1,"fees":[{"amount":%s}]}}',
            lambda v: v.refund.fees[0].amount,
        ),
    ],
)
def test_a_decimal_keeps_its_digits(
    annotation: Any, text: str, get: Any, number: str
) -> None:
    assert repr(get(read(annotation, text % number))) == repr(Decimal(number))


def test_a_handler_gets_every_digit() -> None:
    def h(ctx: weir.Context, fee: Fee) -> Decimal:
        return fee.amount

    reply = harness(h=h).invoke("t/f#h", "k", b'{"amount":%s}' % LONG.encode())
    assert reply.body.decode() == LONG


def test_numbers_that_are_one_float_stay_apart() -> None:
    rng = random.Random(1)
    texts = ["1.5", "1.50", "15e-1", "1.500000000000000001", "1.5000000000000002"]
    for _ in range(200):
        members = [
            f'"Amount":{rng.choice(texts)}',
            f'"rate":{rng.choice(texts[:4])}',
            f'"extra":{rng.choice(texts)}',
            f'"fees":[{{"amount":{rng.choice(texts)}}},{{"amount":0.00}},{{"amount":-0.0}}]',
        ]
        text = "{" + ",".join(rng.sample(members, 4)) + "}"
        got, want = read(Transfer, text), json.loads(text, parse_float=Decimal)
        assert repr([got.amount, *map(vars, got.fees)]) == repr(
            [want["Amount"], *want["fees"]]
        )
        assert (got.rate, got.extra) == (1.5, float(want["extra"]))


@pytest.mark.parametrize("members", [*permutations([Decimal, float, str, int], 3)])
def test_a_union_chooses_as_pydantic_does(members: Any) -> None:
    kind, text = GenericAlias(list, reduce(or_, members)), '[1.5, "1.5", 2]'
    want: Any = TypeAdapter(kind).validate_json(text, strict=True)  # type: ignore[arg-type]
    assert repr(read(kind, text)) == repr(want)


def test_a_model_with_its_own_init_refuses_to_round() -> None:
    assert read(OwnInit, '{"fee":{"amount":1.5}}').fee.amount == Decimal("1.5")
    with pytest.raises(ValueError, match="__init__ would round"):
        read(OwnInit, f'{{"fee":{{"amount":{LONG}}}}}')


def test_a_validator_that_rounds_is_refused() -> None:
    kind = list[Annotated[Decimal, BeforeValidator(lambda v: Decimal(str(v)))]]
    assert read(kind, f'[1.5, "{LONG}"]') == [Decimal("1.5"), Decimal(LONG)]
    with pytest.raises(ValueError, match="rounded float"):
        read(kind, f"[{LONG}]")


def test_an_error_names_a_decimal_in_a_union() -> None:
    with pytest.raises(ValueError) as caught:
        read(Decimal | int, "null")
    assert explain(caught.value).startswith("decimal: ")


class Strict(BaseModel):
    n: int


class Lax(BaseModel):
    model_config = ConfigDict(strict=False)
    n: int = 0
    exact: int = Field(default=0, strict=True)
    inner: Strict | None = None


class Mixed(BaseModel):
    at: datetime | None = Field(default=None, strict=False)
    ids: list[int] = Field(default=[], strict=False)
    items: list[Annotated[int, Field(strict=False)]] = []
    lax: Lax | None = None
    n: int = 0
    due: datetime | None = None
    queue: deque[int] = deque()
    amount: Decimal = Decimal(0)


def test_strict_false_is_honoured() -> None:
    text = '{"at":1800000000000,"ids":["1"],"items":["2"],"lax":{"n":"3"}}'
    at = datetime.fromtimestamp(1_800_000_000, UTC)
    want = Mixed(at=at, ids=[1], items=[2], lax=Lax(n=3))
    assert read(Strict | Mixed, text) == want


@pytest.mark.parametrize(
    "text",
    [
        '{"n":"1"}',
        '{"n":1.0}',
        '{"n":true}',
        '{"due":1800000000000}',
        '{"due":"2030-01-01"}',
        '{"queue":["1"]}',
        '{"amount":true}',
        '{"amount":"NaN"}',
        '{"lax":{"exact":"1"}}',
        '{"lax":{"inner":{"n":"1"}}}',
    ],
)
def test_the_rest_stays_strict(text: str) -> None:
    with pytest.raises(ValueError, match=next(iter(json.loads(text)))):
        read(Mixed, text)
