//! Compares the SDK's JSON fast paths with serde_json.

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use serde_json::{Value, value::RawValue};
use std::{collections::BTreeMap, fmt::Debug};
use weir::{Codec, Json};

#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
struct All {
    #[serde(alias = "t")]
    text: String,
    small: i8,
    signed: i64,
    unsigned: u64,
    wide: i128,
    float: f64,
    flag: Option<bool>,
    list: Vec<All>,
    tuple: (char, ()),
    map: BTreeMap<u8, String>,
    shapes: Vec<Shape>,
    flat: Option<Flat>,
    empty: Option<Empty>,
    raw: Option<Box<RawValue>>,
    #[serde(rename = "ä\"")]
    escaped: u8,
    #[serde(deserialize_with = "ignore_errors")]
    lenient: Option<Box<All>>,
}

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Empty {}

#[derive(Debug, Deserialize, Serialize)]
struct Flat {
    id: u8,
    #[serde(flatten)]
    rest: BTreeMap<String, Value>,
}

#[derive(Debug, Deserialize, Serialize)]
enum Shape {
    Unit,
    New(u8),
    Pair(u8, u8),
    Named { x: u8 },
}

fn ignore_errors<'a, D: Deserializer<'a>>(input: D) -> Result<Option<Box<All>>, D::Error> {
    Ok(Deserialize::deserialize(input).ok())
}

/// Checks the value or the error, and the encoding. Reports whether the input is valid.
fn compare<T: Debug + DeserializeOwned + Serialize>(input: &[u8]) -> bool {
    let want = serde_json::from_slice::<T>(input).map_err(|e| e.to_string());
    let got = Json::<T>::load(input).map_err(|e| e.to_string());
    assert_eq!(format!("{got:?}"), format!("{want:?}"), "input: {}", input.escape_ascii());
    let Ok(value) = got else { return false };
    let mut text = b"kept".to_vec();
    Json::<T>::store(&value, &mut text).unwrap();
    assert_eq!(
        String::from_utf8(text).unwrap(),
        format!("kept{}", serde_json::to_string(&value).unwrap())
    );
    true
}

#[test]
fn mutated_documents() {
    let documents = [
        r#"{"text":"plain text, 17+ bytes","small":127,"flag":true}"#,
        r#" { "t" : "ä\n\ud83d\ude00" , "list" : [ { } , {"flag":false} ] , "flag" : null } "#,
        r#"{"signed":9223372036854775807,"unsigned":18446744073709551615,"small":0}"#,
        r#"{"signed":-10,"wide":-18446744073709551616,"float":0.1e-7,"list":[]}"#,
        r#"{"tuple":["x",null],"map":{"1":"a"},"empty":{},"unknown":[{"a":1}]}"#,
        r#"{"shapes":["Unit",{"New":1},{"Pair":[1,2]},{"Named":{"x":1}}]}"#,
        r#"{"flat":{"id":1,"x":[1.5]},"raw": [1, 2],"small":1}"#,
        r#"{"ä\"":1,"list":[["positional",1]]}"#,
        r#"{"lenient":{"small":12},"list":[{"lenient":{"t":""}}]}"#,
        r#"{"lenient":1}"#,
    ];
    for document in documents.map(str::as_bytes) {
        assert!(compare::<All>(document), "{}", document.escape_ascii());
        for at in 0..document.len() {
            let (before, after) = document.split_at(at);
            compare::<All>(before);
            for removed in 0..after.len().min(12) {
                compare::<All>(&[before, &after[removed..]].concat());
            }
            for byte in b"{}[],:\"\\ \t\n\r\x0c\0\x1f\x7f\x80\xff019-+.eEnt".chunks(1) {
                compare::<All>(&[before, byte, after].concat());
                compare::<All>(&[before, byte, &after[1..]].concat());
            }
        }
    }
}

#[test]
fn every_byte_at_every_position_of_a_string() {
    for length in 1..20 {
        for (at, byte) in (0..length).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let (before, after) = (&"abcdefghijklmnopqrst"[..at], "z".repeat(length - at - 1));
            compare::<String>(
                &[b"\"", before.as_bytes(), &[byte], after.as_bytes(), b"\""].concat(),
            );
            assert!(compare::<String>(format!(r#""{before}\u{byte:04x}{after}""#).as_bytes()));
        }
    }
}

#[test]
fn nesting_is_limited() {
    for (depth, valid) in [(15, true), (17, true), (100_000, false)] {
        let input = r#"{"list":["#.repeat(depth) + &"]}".repeat(depth);
        assert_eq!(compare::<All>(input.as_bytes()), valid);
    }
}

#[test]
fn ordinary_input_is_parsed_only_once() {
    use std::sync::atomic::{AtomicU8, Ordering::Relaxed};
    static PARSES: AtomicU8 = AtomicU8::new(0);

    #[derive(Serialize)]
    struct Counted(All);

    impl<'a> Deserialize<'a> for Counted {
        fn deserialize<D: Deserializer<'a>>(input: D) -> Result<Self, D::Error> {
            PARSES.fetch_add(1, Relaxed);
            All::deserialize(input).map(Self)
        }
    }

    let input = br#"{"text": "\n", "float": 1.5, "x": {}, "small": -1, "list": [{"flag": true}]}"#;
    Json::<Counted>::load(input).unwrap();
    assert_eq!(PARSES.load(Relaxed), 1);
}

#[test]
fn integers_of_every_length() {
    let edges = (0..20).flat_map(|power| [10u64.pow(power) - 1, 10u64.pow(power)]);
    let prefixes = (0..20).map(|power| 12_345_678_909_876_543_210 / 10u64.pow(power));
    for n in edges.chain(prefixes) {
        for after in ["", " ", ".0", "e1", "E1", ":", "/", "\0", "ä"] {
            assert_eq!(compare::<u64>(format!("{n}{after}").as_bytes()), after.trim().is_empty());
        }
        assert!(!compare::<u64>(format!("0{n}").as_bytes()));
    }
    for n in (0..10_000).flat_map(|half| [half, half * 10_000, half * 10_000 + 9999]) {
        assert!(compare::<u32>(n.to_string().as_bytes()));
    }
}
