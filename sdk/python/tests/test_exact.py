"""A value that is stored or sent reads back unchanged, or the invocation fails."""

import enum
import functools
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta, tzinfo
from decimal import Decimal
from ipaddress import IPv4Address
from pathlib import Path
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest
from pydantic import (
    BaseModel,
    Field,
    HttpUrl,
    PlainSerializer,
    PrivateAttr,
    RootModel,
    SecretStr,
)
from test_sdk import Gift, Line, harness

import weir
from weir import _state
from weir.testing import Harness

T = TypeVar("T")
BERLIN = ZoneInfo("Europe/Berlin")


@pytest.fixture(autouse=True)
def no_declarations(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_state, "_declared", {})


@dataclass
class Deposit:
    amount: int


@dataclass(slots=True)
class Withdraw:
    amount: int


@dataclass
class Doubled:
    n: int

    def __post_init__(self) -> None:
        self.n *= 2


@dataclass
class Tally:
    n: int = field(default=0, init=False)


class Color(enum.StrEnum):
    RED = "red"


class Point(NamedTuple):
    x: int


class Summer(tzinfo):
    """Like a ZoneInfo, it has no fixed offset."""

    def utcoffset(self, at: datetime | None) -> timedelta | None:
        return None if at is None else timedelta(hours=at.month // 6)

    def dst(self, at: datetime | None) -> None: ...
    def tzname(self, at: datetime | None) -> None: ...


class Hidden(BaseModel):
    excluded: str = Field(default="", exclude=True)
    _private: int = PrivateAttr(0)


class Aliased(BaseModel):
    both: int = Field(default=0, alias="Both")
    written: int = Field(default=0, serialization_alias="Written")
    read: int = Field(default=0, validation_alias="Read")


class Patch(BaseModel):
    kind: Literal["patch"] = "patch"
    id: UUID = Field(default_factory=uuid4)
    name: str | None = None
    email: str | None = None
    active: bool = True
    tags: list[str] = []

    @functools.cached_property
    def title(self) -> str:
        return str(self.name).title()


class Box(BaseModel, Generic[T]):
    item: T


def changed(value: T, name: str, to: object) -> T:
    setattr(value, name, to)
    return value


def stored(annotation: Any, value: object) -> Any:
    state, h = weir.value("s", annotation), harness()
    for _ in range(2):  # the second write checks the fields of the first
        h.write(state, "t/f", "k", value)
    return h.read(state, "t/f", "k")


def sent(annotation: Any, value: object) -> Any:
    seen = []

    def receive(ctx: weir.Context, got: object) -> None:
        seen.append(got)

    receive.__annotations__ = {"got": annotation}
    h = harness(go=lambda ctx: ctx.send("t/f#to", "k", value), to=receive)
    h.invoke("t/f#go", "k")
    return seen[0]


both_ways = pytest.mark.parametrize("through", [stored, sent])


@both_ways
@pytest.mark.parametrize(
    ("annotation", "value", "cause"),
    [
        (Deposit | Withdraw, Withdraw(5), "Withdraw, but .* Deposit.*Literal"),
        (list[Deposit | Withdraw], [Withdraw(5)], "0 has type Withdraw"),
        (list[Line], [Line(1), Gift(1)], "1 has type Gift"),
        (dict[str, list[Line]], {"a": [Gift(1)]}, "a.0 has type Gift"),
        (Box[SecretStr], Box(item=SecretStr("x")), "item.* secret"),
        (Hidden, Hidden(excluded="x"), "excluded would"),
        (Hidden, changed(Hidden(), "_private", 1), "_private would"),
        (Doubled, Doubled(1), "n would"),
        (Tally, changed(Tally(), "n", 1), "n"),
        (deque[int], deque([1], maxlen=3), "maxlen"),
        (dict[str, int], defaultdict(int), "defaultdict"),
        (dict[str, int], {Color.RED: 1}, "Color"),
        (set[str], {Color.RED}, "Color"),
        (list[Any], [(1,)], "tuple"),
        (datetime, datetime(2030, 7, 1, tzinfo=Summer()), r"time zone.*astimezone"),
        (Box[datetime], Box(item=datetime.now(BERLIN)), "item would lose its time"),
        (float, 2**53 + 1, "changed"),
        (Deposit, {"amount": 1}, "dict"),
    ],
)
def test_a_change_is_refused(
    through: Any, annotation: Any, value: object, cause: str
) -> None:
    with pytest.raises(ValueError, match=f"cannot (store|send to) [^:]*: .*{cause}"):
        through(annotation, value)


@both_ways
@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (Deposit | str, "new"),
        (Deposit | Color, Color.RED),
        (int | str, "12"),
        (int | str, 12),
        (str | None, ""),
        (str | None, "null"),
        (list[Withdraw], [Withdraw(5)]),
        (Line, Line(1)),
        (Aliased, Aliased.model_validate({"Both": 1, "written": 2, "Read": 3})),
        (Hidden, Hidden()),
        (Box[int], Box(item=1)),
        (datetime, datetime(2030, 1, 1, tzinfo=UTC)),
        (  # as the error about a time zone advises
            tuple[datetime, ZoneInfo],
            (datetime(2030, 7, 1, tzinfo=BERLIN).astimezone(UTC), BERLIN),
        ),
        (tuple[date, timedelta], (date(2030, 1, 1), timedelta(1, 2, 3))),
        (dict[UUID, Decimal], {uuid4(): Decimal("1.10")}),
        (
            list[Annotated[Decimal, PlainSerializer(float)]],
            [Decimal(5), Decimal("1.10")],
        ),
        (tuple[Path, IPv4Address], (Path("a/b"), IPv4Address("127.0.0.1"))),
        (HttpUrl, HttpUrl("https://example.com/a")),
        (set[Point], {Point(n) for n in range(99, 0, -7)}),
        (deque[int], deque([1])),
        (Counter[str], Counter("aab")),
        (defaultdict[str, list[int]], defaultdict(list, a=[1])),
    ],
)
def test_a_value_is_kept(through: Any, annotation: Any, value: object) -> None:
    assert through(annotation, value) == value


@both_ways
def test_unset_fields_stay_unset(through: Any) -> None:
    patch = Patch(name="a")
    patch.tags.append(patch.title)
    tagged = Annotated[Patch, Field(discriminator="kind")]
    kind = RootModel[dict[str, list[tagged]]]
    copy = through(kind, kind({"a": [patch]})).root["a"][0]
    assert copy.model_dump() == patch.model_dump()
    unset = Patch.model_fields.keys() - copy.model_fields_set
    assert unset == ({"email", "active"} if through is sent else {"email"})


def test_a_client_must_use_the_alias() -> None:
    def h(ctx: weir.Context, value: Aliased) -> int:
        return value.both

    replies = (harness(h=h).invoke("t/f#h", "k", {n: 1}) for n in ("Both", "both"))
    assert [r.json() for r in replies] == [1, 0]


def test_a_mutation_that_json_hides_is_refused() -> None:
    state = weir.value("s", Hidden, default=Hidden())
    h = harness(h=lambda ctx: setattr(state.get(ctx), "_private", 1))
    with pytest.raises(ValueError, match="_private would"):
        h.invoke("t/f#h", "k")


def test_has_sees_a_mutation() -> None:
    items = weir.value("s", list[str], default=[])

    def h(ctx: weir.Context) -> list[bool]:
        held, before = items.get(ctx), items.has(ctx)
        held.append("a")
        return [before, items.has(ctx)]

    assert harness(h=h).invoke("t/f#h", "k").json() == [False, True]


def test_each_invocation_gets_its_own_default() -> None:
    default = Deposit(0)

    def add(ctx: weir.Context, deposit: Deposit = default) -> int:
        deposit.amount += 1
        return deposit.amount

    h = harness(h=add)
    assert [h.invoke("t/f#h", "k").json() for _ in range(2)] == [1, 1]


def test_a_new_field_gets_one_value_from_its_factory() -> None:
    h = harness(h=lambda ctx: new.get(ctx).id, get=lambda ctx: new.get(ctx).id)
    h.write(weir.value("s", dict[str, str]), "t/f", "k", {"name": "a"})
    new: weir.Value[Any] = weir.value("s", Patch, function="t/f")
    assert h.invoke("t/f#get", "k").status == 200
    assert len({h.invoke(f"t/f#{n}", "k").body for n in ("h", "h", "get")}) == 1


def test_set_without_get_names_an_unknown_field() -> None:
    h = harness()
    h.write(weir.value("s", Gift), "t/f", "k", Gift(1))
    with pytest.raises(ValueError, match="stored field 'note'"):
        h.write(weir.value("s", Line, function="t/f"), "t/f", "k", Line(2))


def test_a_str_state_can_become_an_enum() -> None:
    h = harness()
    h.write(weir.value("s", str), "t/f", "k", "red")
    new = weir.value("s", Color, function="t/f", type_name="io.statefun.types/string")
    assert h.read(new, "t/f", "k") is Color.RED
    h.write(new, "t/f", "other", Color.RED)
    assert h.read(new, "t/f", "other") is Color.RED


def test_the_harness_refuses_what_a_server_would() -> None:
    with pytest.raises(TypeError, match="config 'fee'"):
        Harness(weir.App(), config={"fee": 30})  # type: ignore[dict-item]
    h = harness(h=lambda ctx: None)
    h.send("t/f#h", "k" * 4097)
    for step, size in (h.invoke, 4097), (h.send, 32257):
        with pytest.raises(ValueError, match="key is longer"):
            step("t/f#h", "k" * size)


def test_a_repeated_hour_gets_the_advice_about_zones() -> None:
    at = datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=BERLIN)
    with pytest.raises(ValueError, match="astimezone"):
        weir.value("at", datetime, default=at)
