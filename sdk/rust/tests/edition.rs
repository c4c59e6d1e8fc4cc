//! In edition 2, JSON keeps a value or fails. Edition 1 warns instead.

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};
use std::collections::BTreeMap;
use weir::{Context, Json, Module, Result, ValueState, testing::Harness};

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Reading {
    id: u128,
    value: f64,
    small: BTreeMap<String, Vec<f32>>,
    any: Value,
    raw: Option<Box<RawValue>>,
    divisor: Option<f64>,
    cleared: Option<Option<u8>>,
    events: Vec<Event>,
}

#[derive(Deserialize, Serialize)]
#[serde(tag = "type")]
enum Event {
    Float {
        n: f64,
    },
    Id {
        n: u64,
    },
    Either {
        n: Either,
    },
    Rest {
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
    },
}

#[derive(Deserialize, Serialize)]
#[serde(untagged)]
enum Either {
    Id(u64),
    Float(f64),
    Text(String),
}

static LAST: ValueState<Json<Reading>> = ValueState::new("last");

fn store(ctx: &Context, Json(mut reading): Json<Reading>) -> Result<()> {
    reading.value /= reading.divisor.unwrap_or(1.0);
    reading.cleared = reading.cleared.map(|_| None);
    LAST.set(ctx, &reading)?;
    ctx.reply(Json(&reading))
}

fn harness(edition: u32) -> Harness {
    Harness::new(|module| {
        module.function("test/store", store).state(&LAST);
        module.function("test/nan", |ctx, ()| {
            ctx.reply(Json((1, BTreeMap::from([("a", f32::NAN)]))))
        });
        module.edition(edition);
    })
}

#[test]
fn exact_values_are_kept() -> Result<()> {
    for (input, want) in [
        (r#"{"id":1790000000000000001,"value":1.79e18}"#, "1790000000000000001"),
        (r#"{"value":0.10000000000000001,"unused":0.12345678901234567890}"#, ":0.1,"),
        (r#"{"any":[18446744073709551615,0.30000000000000004]}"#, "615,0.30000000000000004]"),
        (r#"{"value":3.3333333333333333,"any":3.3333333333333333}"#, "3.3333333333333335"),
        (r#"{"events":[{"type":"Id","n":9007199254740993,"x":1e-999}]}"#, "740993"),
        (r#"{"events":[{"type":"Either","n":9007199254740993}]}"#, "740993"),
        (r#"{"events":[{"type":"Rest","n":9007199254740993}]}"#, "740993"),
        (r#"{"raw":0.12345678901234567890,"value":2.5}"#, "0.12345678901234567890"),
    ] {
        let reply = harness(2).invoke("test/store", "k", input)?.reply::<String>()?;
        assert!(reply.contains(want), "{input}: {reply}");
    }
    Ok(())
}

#[test]
fn a_change_fails_or_warns() -> Result<()> {
    for (function, input, want) in [
        ("test/store", r#"{"value":1790000000000000001}"#, "1790000000000000001 at $.value; use"),
        ("test/store", r#"{"\u00e9":"\"","value":1e-999}"#, "1e-999 at $.value"),
        ("test/store", r#"{"small":{"a":[1,1234567.89]}}"#, "at $.small.a[1]; use f64"),
        ("test/store", r#"{"any":{"n":18446744073709551617}}"#, "at $.any.n; enable"),
        ("test/store", r#"{"value":1,"divisor":0}"#, "an infinite float at $.value"),
        ("test/store", r#"{"cleared":1}"#, "at $.cleared into None"),
        ("test/store", r#"{"events":[{"type":"Float","n":9007199254740993}]}"#, "[0].n; use an"),
        ("test/store", r#"{"events":[{"type":"Either","n":99999999999999.99}]}"#, "to round it"),
        ("test/store", r#"{"events":[{"type":"Rest","a":0.5,"n":1e-999}]}"#, "[0].n; enable"),
        ("test/nan", "", r#"NaN at $[1]["a"]"#),
    ] {
        let error = harness(2).invoke(function, "k", input).err().map(|e| e.to_string());
        assert!(error.as_ref().is_some_and(|e| e.contains(want)), "{input}: {error:?}");
        let logs = harness(1).invoke(function, "k", input)?.logs.concat();
        assert!(logs.starts_with("[weir:json-changes-value] ") && logs.contains(want), "{logs}");
    }
    Ok(())
}

#[test]
fn the_description_has_the_edition() {
    assert!(Module::default().edition(2).describe().contains(r#""features":["edition-2"]"#));
    assert!(Module::default().edition(3).describe().contains(r#""features":["edition-3"]"#));
    assert!(!Module::default().edition(1).describe().contains("edition"));
}

#[test]
#[should_panic = "this SDK has editions 1 to 3"]
fn an_unknown_edition_is_refused() {
    harness(4);
}
