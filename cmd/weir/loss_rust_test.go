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
	testLosses(t, &rustDialect)
}

var rustDialect = dialect{
	language: "rust", file: "src/lib.rs", function: `pair::<TYPE>(module, "NAME");`,
	kinds: map[string]string{"int": "i64", "float": "f64", "string": "String", "nullable": "Option<i64>", "array": "Vec<ITEM>", "record": "HashMap<String, ITEM>"},
	object: func(name string, fields [][2]string) (string, string) {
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
}
pub fn register(module: &mut Module) { module.edition(3);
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
		{before: "Two<HashSet<i64>>", after: "Two<HashSet<u64>>", value: `{"a":1,"b":[1,2,3,4,5,6,7,8,9]}`},
	},
}
