"""A handler's log records reach `weir logs`."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from world import World, until


def test_records_reach_the_log_of_the_job(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    with World(tmp_path) as w:
        w.serve("logger.py")
        w.deploy("protocol: weir")

        def post(path: str) -> int:
            return w.request("POST", f"/in/shop/item/{path}")[0]

        calls = [f"k{n}/{kind}" for n in range(4) for kind in ("thread", "task")]
        with ThreadPoolExecutor(8) as pool:
            assert set(pool.map(post, calls)) == {204}
        assert post("bad/fail") == 500
        assert post("loud/flood") == 204
        until(lambda: "bytes per call" in w.weir("logs", "shop"))
        text = w.weir("logs", "shop")

    def line(part: str) -> str:
        (found,) = (entry for entry in text.splitlines() if part in entry)
        return found

    for n in range(4):
        for kind, level in ("thread", "debug"), ("task", "info"):
            found = line(f"in a {kind} for k{n}")
            assert found.count(f"k{n}") == 2, "the line names its key"
            assert level in found and "shop/item" in found and "logger.py:" in found
    assert " warn" in line("about to fail")
    assert " error " in line("declined")
    assert "below the level" not in text
    assert 32 << 10 < text.count("x") < 64 << 10
    assert "about to fail" in capfd.readouterr().err  # as without Weir
