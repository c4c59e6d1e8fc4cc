"""Describes applications, and releases their types to the weir binary in WEIR_BIN."""

import shutil
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from pathlib import Path
from typing import Annotated, Any, Literal

import pytest
from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, model_validator
from world import HERE, JOB, Process, World, until

from weir import _codec, _schema

DESCRIBED = f"protocol: weir\n  describe: {sys.executable} -B -m weir describe main:app"
INGRESS = """---
kind: io.statefun.kafka.v1/ingress
spec:
  id: credits
  address: embedded
  topics: [{topic: credits, create: true, targets: ["shop/account#credit"]}]
"""
TIER = "unread $.tier in state account of shop/account"


def schema(annotation: Any) -> Any:
    return _schema.describe(_codec.Codec(annotation))[0]


def test_a_schema_has_only_names_and_structure() -> None:
    @dataclass
    class First:
        a: int
        b: list[str] | None = None

    class Second(BaseModel):
        """Has another name, order and default, and a validator."""

        b: list[str] | None = Field(["x"], description="text")
        a: int

        @model_validator(mode="before")
        @classmethod
        def check(cls, data: Any) -> Any:
            return data

    texts = {"type": "array", "items": {"type": "string"}}
    properties = {"a": {"type": "integer"}, "b": {"anyOf": [texts, {"type": "null"}]}}
    want = {"type": "object", "properties": properties, "required": ["a"]}
    assert schema(First) == {"$ref": "#/$defs/0", "$defs": {"0": want}}
    assert schema(Second) == schema(First)


class Color(Enum):
    RED = "red"


class Node(BaseModel):
    model_config = ConfigDict(extra="forbid")
    next_node: "Node | None" = Field(None, alias="next")


def test_schemas() -> None:
    assert schema(datetime) == {"type": "string", "format": "date-time"}
    assert schema(Annotated[int, Field(ge=1)]) == {"type": "integer", "minimum": 1}
    assert schema(Literal["b", "a"]) == {"type": "string", "enum": ["a", "b"]}
    assert schema(Color)["$defs"]["0"] == {"type": "string", "enum": ["red"]}
    assert schema(int | str) == schema(str | int)
    assert schema(dict[Color, int])["propertyNames"]["enum"] == ["red"]
    assert schema(AwareDatetime) != schema(datetime)
    assert schema(dict[str, Any]) == {"type": "object", "additionalProperties": {}}
    assert schema(tuple[int, ...])["items"] == {"type": "integer"}
    assert schema(Node)["$defs"]["0"] == {
        "type": "object",
        "properties": {"next": {"anyOf": [{"$ref": "#/$defs/0"}, {"type": "null"}]}},
        "required": [],
        "x-aliases": {"next_node": "next"},
        "additionalProperties": False,
    }


class Releases:
    def __init__(self, w: World, patch: pytest.MonkeyPatch) -> None:
        self.w, self.patch = w, patch
        self.service: Process | None = None
        shutil.copy(HERE / "releases.py", w.folder / "main.py")

    def serve(self, release: str) -> None:
        self.patch.setenv("RELEASE", release)
        if self.service:
            self.service.kill()
        self.service = self.w.serve("releases.py")

    def deploy(self, release: str) -> str:
        self.patch.setenv("RELEASE", release)
        if not (self.w.folder / "module.yaml").exists():
            self.w.deploy(DESCRIBED)
        return self.w.weir("deploy")

    def add(self, cents: int) -> int:
        return int(self.w.weir("invoke", "shop/account", "ann", str(cents)))


@pytest.fixture
def r(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Releases]:
    with World(tmp_path) as world:
        releases = Releases(world, monkeypatch)
        releases.serve("first")
        releases.deploy("first")
        assert releases.add(100) == 100
        yield releases


def test_messages_wait_for_the_deployed_types(r: Releases) -> None:
    plan = r.deploy("tier")
    assert "$.tier" in plan and "validators were not run" in plan
    assert "no loss" not in plan
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(r.add, 20)
        until(lambda: "the service has the types" in r.w.weir("jobs", "shop"))
        r.serve("tier")
        assert waiting.result() == 120
    r.w.weir("rollback", "shop", "--with-state", "--yes")
    r.serve("first")
    assert r.add(0) == 100


def test_an_accepted_rollback_drops_the_field(r: Releases) -> None:
    r.deploy("tier")
    r.serve("tier")
    assert r.add(1) == 101
    with pytest.raises(AssertionError, match=r"does not read \$\.tier"):
        r.w.weir("rollback", "shop")
    assert "wait until" in r.w.weir("rollback", "shop", "--accept-loss", TIER)
    r.deploy("unpaid")  # the acceptance outlasts its version
    r.serve("unpaid")
    assert r.add(20) == 121
    assert "tier" not in r.w.weir("state", "get", "shop/account", "ann")


def test_losses_are_refused(r: Releases) -> None:
    r.w.weir("invoke", "shop/account#promise", "ann")
    for release, losses in {
        "renamed": [
            "unread $.cents in state account of shop/account",
            "unread $.cents in messages for shop/account#credit",
        ],
        "moved": ["removed state account of shop/account"],
        "narrowed": [
            "undecodable state account of shop/account",
            "until it is replaced",
        ],
        "unpaid": ["removed messages for shop/account#credit"],
    }.items():
        with pytest.raises(AssertionError) as refusal:
            r.deploy(release)
        for loss in losses:
            assert loss in str(refusal.value)
    assert "unchanged" in r.deploy("first")
    assert "1 stored value and 1 pending message" in r.deploy("aliased")
    r.serve("aliased")
    assert r.add(5) == 105
    assert '{"balance":105}' in r.w.weir("state", "get", "shop/account", "ann")


def test_a_resource_has_the_types(r: Releases) -> None:
    resource = r.w.weir("resource", "oci://127.0.0.1:1/none")
    assert '"name":"account"' in resource.replace("\\", "")
    assert "describe" not in resource


def test_a_state_that_was_not_described_is_refused(r: Releases) -> None:
    with pytest.raises(AssertionError, match="missing from the deployed types"):
        r.w.weir("invoke", "shop/account#late", "ann")


def test_a_server_refuses_a_describe_command(r: Releases) -> None:
    body = (r.w.folder / "module.yaml").read_bytes()
    status, text, _ = r.w.request(
        "PUT", "/v1/jobs/shop", body, Content_Type="application/yaml"
    )
    assert status == 422 and b"a server does not run" in text


def test_a_message_that_fits_no_schema_still_has_its_fields_checked(
    r: Releases,
) -> None:
    r.w.weir("invoke", "shop/account#raw", "ann", '{"cents":"5"}')
    with pytest.raises(AssertionError, match=r"unread \$.cents in messages"):
        r.deploy("renamed")


def test_describing_starts_no_server(tmp_path: Path) -> None:
    (tmp_path / "main.py").write_text("import weir\napp = weir.App()\napp.serve()\n")
    command = sys.executable, "-m", "weir", "describe", "main:app"
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, timeout=60)
    assert done.returncode == 1 and b"__main__" in done.stderr


def test_an_alias_does_not_hide_a_second_stored_field(r: Releases) -> None:
    r.deploy("both")
    r.serve("both")
    assert r.add(1) == 101
    with pytest.raises(AssertionError, match=r"unread \$.cents in state"):
        r.deploy("aliased")


def test_a_field_of_records_needs_acceptance(tmp_path: Path) -> None:
    project = tmp_path / "source"
    project.mkdir()
    shutil.copy(HERE / "releases.py", project / "main.py")
    text = JOB % ("counter", "shop/*", 8000, "/", DESCRIBED) + INGRESS
    (project / "module.yaml").write_text(text)
    with World(tmp_path, dev=project) as w, pytest.MonkeyPatch.context() as patch:
        patch.setenv("RELEASE", "renamed")
        with pytest.raises(AssertionError, match=r"records of ingress.*read \$.cents"):
            w.weir("deploy", "project")
        patch.setenv("RELEASE", "aliased")
        w.weir("deploy", "project")
