//! Tests the harness with the guest that the conformance scenario runs on the real runtime.

#[path = "../../../cmd/weir/testdata/conformance/lib.rs"]
mod guest;

use std::{collections::BTreeMap, time::Duration};
use weir::testing::{Harness, Input, Outcome};
use weir::{Context, Json, MapState, Result, Typed, ValueState};

fn script(h: &mut Harness, commands: &str) -> String {
    h.invoke("test/script", "k", commands).unwrap().reply().unwrap()
}

fn records(outcome: Result<Outcome>) -> Vec<String> {
    outcome.unwrap().records.iter().map(|record| record.decode().unwrap()).collect()
}

#[test]
fn state_is_kept_and_a_failure_is_rolled_back() {
    let h = &mut Harness::new(guest::register);
    script(h, "add 1; add 2; put b 2; put a 1; put c 3; remove b; push x; push y; pop");
    let failed = h.invoke("test/script", "k", "clear; send k add 1; after 1 emit; fail no");
    assert_eq!(failed.unwrap_err().to_string(), "no");
    assert!(records(h.advance(Duration::from_secs(1))).is_empty());
    assert_eq!(script(h, "count; cart; queue; at 0; clear"), "3 a=1 c=3 1 y [y]");
    assert_eq!(script(h, "count; cart; queue; rank 2 b; rank -1 a; ranks"), "0 0 -1=a 2=b");
    script(h, "put a 1; put b 2; push v; push w; push x; push y");
    assert_eq!(script(h, "size; pair 1; drop 3; queue; drop 9; queue"), "2 w x 1 y 0");
}

#[test]
fn the_clock_fires_timers_and_expires_state() {
    let h = &mut Harness::new(guest::register);
    script(h, "remember x; after 100 recall x, emit; after 99 emit; after 99 recall x, emit");
    script(h, "after 5 emit; cancel 5");
    assert!(records(h.advance(Duration::from_millis(98))).is_empty());
    assert_eq!(records(h.advance(Duration::from_secs(1))), ["true true 1", "false false 0"]);
}

#[test]
fn messages_and_records() -> Result<()> {
    let h = &mut Harness::new(guest::register);
    let input =
        Input::new("source; emit; send n sender, emit")?.source("in", 1, 2).header("h", "x");
    assert_eq!(records(h.deliver("test/script", "k", input)), ["in[1]@2 h=x", "test/script/k"]);
    let out = h.deliver("test/script", "k", Input::tombstone())?;
    assert_eq!(out.records[0].decode::<Option<String>>()?, None);
    let out = h.invoke("test/script", "k", "record 1 y; log hello")?;
    assert_eq!((&*out.records[0].topic, out.records[0].header("h")), ("other", Some(&b"y"[..])));
    assert_eq!(out.logs, ["hello"]);
    Ok(())
}

#[test]
fn statefun_wrappers_are_decoded() -> Result<()> {
    let h = &mut Harness::new(guest::register);
    let mut negate =
        |name, bytes: &[u8]| h.invoke("test/negate", "k", Typed(name, bytes))?.reply::<i64>();
    assert_eq!(negate("io.statefun.types/long", b"\x09\x07\0\0\0\0\0\0\0")?, -7);
    assert_eq!(negate("io.statefun.types/long", b"")?, 0);
    assert_eq!(negate("io.statefun.types/int", b"\x0d\xff\xff\xff\xff")?, 1);
    assert_eq!(negate("io.statefun.types/int", b"7").unwrap_err().code(), 3);
    let text = [&b"\x0a\xc8\x01count"[..], &[b' '; 195]].concat();
    assert_eq!(
        h.invoke("test/script", "k", Typed("io.statefun.types/string", text))?.reply::<i64>()?,
        0
    );
    Ok(())
}

#[test]
fn a_range_renews_only_its_entries() -> Result<()> {
    static SEEN: MapState<i64, i64> = MapState::new("seen").idle_ttl(Duration::from_secs(3));
    let mut h = Harness::new(|m| {
        m.function("t/f", |ctx, ()| ctx.send("other/f", "k", SEEN.range(ctx, &-1..&1).count()))
            .state(&SEEN);
    });
    h.with_state("t/f", "k", |ctx| (-2..2).try_for_each(|n| SEEN.insert(ctx, &n, &n)))?;
    h.advance(Duration::from_secs(2))?;
    assert_eq!(h.invoke("t/f", "k", ())?.sent[0].decode::<i64>()?, 2);
    h.advance(Duration::from_secs(2))?;
    let left: Vec<_> = h.with_state("t/f", "k", |ctx| SEEN.iter(ctx).collect())?;
    assert_eq!(left, [(-1, -1), (0, 0)]);
    Ok(())
}

#[test]
fn a_rejected_call_has_no_effect() {
    const MAP: ValueState<Json<BTreeMap<(), u8>>> = ValueState::new("map");
    static UNDECLARED: ValueState<i64> = ValueState::new("undeclared");

    fn handler(ctx: &Context, _: ()) -> Result<()> {
        let not_json = BTreeMap::from([((), 1)]);
        MAP.set(ctx, &BTreeMap::new())?;
        assert!(MAP.set(ctx, &not_json).is_err());
        assert!(ctx.reply(Json(&not_json)).is_err());
        assert!(ctx.cancel("").is_err());
        assert!(ctx.egress(&"x".repeat(65536)).put("k", 1).is_err());
        assert!(UNDECLARED.get(ctx).unwrap_err().to_string().contains("t/f does not declare it"));
        ctx.reply(Json(MAP.get(ctx)?))?;
        assert!(ctx.reply("second").is_err());
        Ok(())
    }

    let mut h = Harness::new(|m| _ = m.function("t/f", handler).state(&MAP));
    assert_eq!(h.invoke("t/f", "k", ()).unwrap().reply::<String>().unwrap(), "{}");
}
