//go:build rust

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRustPlansMatchRealLosses(t *testing.T) {
	// Optimizing the code of so many types takes minutes.
	t.Setenv("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
	t.Setenv("CARGO_PROFILE_RELEASE_LTO", "false")
	testLosses(t, &rustDialect, 12) // more exceed the limit of a module's functions
}

func TestRustRunsFindRenamedFields(t *testing.T) {
	t.Setenv("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0")
	t.Setenv("CARGO_PROFILE_RELEASE_LTO", "false")
	testRunLosses(t, rustDialect, rustRuns, 12)
}

var rustDialect = dialect{
	language: "rust", file: "src/lib.rs", function: `pair::<TYPE>(module, "NAME");`, migration: `moved::<TYPE>(module, "NAME", "FORGET");`,
	isDefault:     func(s *shape, value any) bool { return isZeroOf(s, value, true) },
	noMessageEcho: true,
	kinds:         map[string]string{"int": "i64", "float": "f64", "string": "String", "nullable": "Option<i64>", "array": "Vec<ITEM>", "record": "HashMap<String, ITEM>"},
	object: func(name string, _ bool, fields [][2]string) (string, string) {
		return name, "#[derive(Default, Serialize, Deserialize)] #[serde(default)] struct " + name + " {" + joinFields("%s: %s,", fields) + "}"
	},
	module: `#![allow(dead_code, unused_imports)]
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::{HashMap, HashSet};
use weir::{Json, ListState, MapState, Module, ValueState};
TYPES
#[derive(Serialize, Deserialize)] struct Two<T> { a: i64, b: T }
#[derive(Serialize, Deserialize)] struct One { a: i64 }
#[derive(Serialize, Deserialize)] struct Alias { a: i64, #[serde(alias = "b")] c: i64 }
#[derive(Serialize, Deserialize)] struct Flat<T> { #[serde(flatten)] rest: T }
#[derive(Serialize, Deserialize)] enum Variant<T> { A(T), B }
#[derive(Serialize, Deserialize)] #[serde(tag = "type")] enum Tagged<T> { A(T) }
fn pair<T: Serialize + DeserializeOwned + 'static>(module: &mut Module, name: &'static str) {
    let v: &ValueState<Json<T>> = Box::leak(Box::new(ValueState::new("value")));
    let l: &ListState<Json<T>> = Box::leak(Box::new(ListState::new("list")));
    let m: &MapState<String, Json<T>> = Box::leak(Box::new(MapState::new("map")));
    module.function(name, move |ctx, Json(x): Json<T>| {
        v.set(ctx, &x)?; l.push(ctx, &x)?; m.insert(ctx, "k", &x)?;
        ctx.after(std::time::Duration::from_secs(3600)).send(name, ctx.key(), Json(x))
    }).state(v).state(l).state(m);
    module.function(&format!("{name}#touch"), move |ctx, ()| v.set(ctx, &v.get(ctx)?.unwrap()));
    let r: &ValueState<Json<T>> = Box::leak(Box::new(ValueState::new(&name[2..])));
    module.function(&format!("t/all#{}", &name[2..]), move |ctx, ()| r.set(ctx, &r.get(ctx)?.unwrap())).state(r);
}
fn moved<T: Serialize + DeserializeOwned + 'static>(module: &mut Module, name: &'static str, forget: &'static str) {
    let from: &ValueState<Json<T>> = Box::leak(Box::new(ValueState::new("from")));
    let to: &ValueState<Json<T>> = Box::leak(Box::new(ValueState::new("to")));
    let function = module.function(name, move |ctx, Json(x): Json<T>| from.set(ctx, &x));
    if IS_NEXT {
        function.migrate(to, from, move |old| Ok(serde_json::from_str(&serde_json::to_string(&old)?.replace(&format!("{forget:?}"), "\"x\""))?));
    } else {
        function.state(from);
    }
    module.function(&format!("{name}#touch"), |_, ()| Ok(()));
}
static BALLAST: ValueState<String> = ValueState::new("ballast");
pub fn register(module: &mut Module) { module.edition(3);
module.function("t/all", |_, ()| Ok(())).state(&BALLAST);
FUNCTIONS
}
weir::export!(register);`,
	prepare: func(dir string) error {
		file := filepath.Join(dir, "Cargo.toml")
		manifest, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		return os.WriteFile(file, []byte(strings.Replace(string(manifest), "[dependencies]", "[dependencies]\nserde_json = \"1\"", 1)), 0o644)
	},
	idioms: []idiom{
		{before: "Two<i64>", after: "Alias", value: `{"a":1,"b":2}`},
		{before: "Two<i64>", after: "serde_json::Value", value: `{"a":1,"b":2}`},
		{before: "Two<serde_json::Value>", after: "One", value: `{"a":1,"b":[2]}`, state: "unread $.b", message: "unread $.b"},
		{before: "Tagged<Two<i64>>", after: "Tagged<One>", value: `{"type":"A","a":1,"b":2}`, state: "unread $.b", message: "unread $.b"},
		{before: "Two<i64>", after: "Flat<Two<i64>>", value: `{"a":1,"b":2}`},
		{before: "Flat<Two<i64>>", after: "Flat<One>", value: `{"a":1,"b":2}`, state: "unread $.b", message: "unread $.b"},
		{before: "Variant<Two<i64>>", after: "Variant<One>", value: `{"A":{"a":1,"b":2}}`, state: "unread $.A.b", message: "unread $.A.b"},
		{before: "Two<HashSet<i64>>", after: "Two<HashSet<u64>>", value: `{"a":1,"b":[1,2,3,4,5,6,7,8,9]}`},
	},
}

var rustRuns = runDialect{
	workflow: `pair::<TYPE>(module, "NAME");`,
	module: `#![allow(dead_code, unused_imports)]
use serde::{Deserialize, de::DeserializeOwned, Serialize};
use std::{collections::HashMap, time::Duration};
use weir::{Json, Module};
TYPES
fn pair<T: DeserializeOwned + 'static>(module: &mut Module, name: &'static str) {
    module.workflow(name, async |wf, Json(_): Json<T>| {
        match wf.key_str()?.split('-').next().unwrap() {
            "signal" => { wf.signal::<Json<T>>("v").await?; wf.sleep(Duration::ZERO).await?; }
            "query" => wf.on_query("v", |_, Json(_): Json<T>| Ok(())),
            "reply" => { let text: Vec<u8> = wf.signal("text").await?; wf.call::<Json<T>>("t/say", "k", text).await?; }
            "child" => { let text: Vec<u8> = wf.signal("text").await?; wf.child::<Json<T>>("t/tell", text).await?; }
            "update" => {
                let got = wf.var(false);
                wf.on_update("v", async move |_, Json(_): Json<T>| Ok(got.update(|got| *got = true)));
                wf.condition(|| got.get()).await?;
            }
            _ => {}
        }
        wf.signal::<()>("go").await
    });
}
fn target(key: &[u8]) -> (String, String) {
    let (to, key) = std::str::from_utf8(key).unwrap().split_once(' ').unwrap();
    (to.into(), key.into())
}
pub fn register(module: &mut Module) { module.edition(3);
module.function("t/say", |ctx, b: Vec<u8>| ctx.reply(b));
module.function("t/say#send", |ctx, b: Vec<u8>| { let (to, key) = target(ctx.key()); ctx.send(&to, key, b) });
module.function("t/say#later", |ctx, b: Vec<u8>| { let (to, key) = target(ctx.key()); ctx.after(Duration::from_secs(3600)).send(&to, key, b) });
module.workflow("t/ask", async |wf, b: Vec<u8>| {
    let (to, key) = target(wf.key_str()?.as_bytes());
    Ok(wf.call::<Vec<u8>>(&to, key, b).await.err().map(|e| e.to_string()).unwrap_or_default())
});
module.workflow("t/tell", async |_, b: Vec<u8>| Ok(b));
FUNCTIONS
}
weir::export!(register);`,
}
