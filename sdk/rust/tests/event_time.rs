//! Checks that the harness has the server's results for steps, event-time timers and windows.

include!("../../../cmd/weir/testdata/eventtime/lib.rs");

use weir::testing::{Harness, Input, Outcome};

fn lines(outcome: Outcome) -> Vec<String> {
    outcome.records.iter().map(|record| record.decode().unwrap()).collect()
}

#[test]
fn conformance_script() -> Result<()> {
    let mut h = Harness::new(register);
    h.set_config("prefix", "k");
    let steps = ["test/lower", "test/split", "test/filter", "test/parse"];
    for line in include_str!("../../../cmd/weir/testdata/eventtime/script.txt").lines() {
        let parts = Vec::from_iter(line.split(" | "));
        let result = h.run_steps(&steps, &["test/sum"], "", Input::new(parts[0])?);
        assert_eq!(result.is_err(), line.contains("malformed"));
        assert_eq!(lines(result.unwrap_or_default()), parts[1..]);
    }
    let want = ["sum kb 110-120 110", "ring 124 253402300799999 true", "all 200 1"];
    assert_eq!(lines(h.end_input()?), want);
    Ok(())
}

#[test]
fn timers_need_a_watermark() {
    let mut h = Harness::new(|module| _ = module.function("test/alarm", alarm));
    assert!(h.invoke("test/alarm", "k", 1).unwrap_err().to_string().contains("add .event_time()"));
}

fn parse_windows(spec: &serde_json::Value) -> Windows {
    let number = |name| spec[name].as_i64().unwrap_or(0);
    let duration = |name| ms(number(name) as u64);
    let windows = match spec["kind"].as_str() {
        Some("count") => Windows::sliding_count(number("size") as u32, number("slide") as u32),
        Some("calendar") => {
            use weir::CalendarUnit::{Day, Month, Quarter, Week, Year};
            let named = |unit: &_| spec["unit"] == format!("{unit:?}").to_lowercase();
            let unit = [Day, Week, Month, Quarter, Year].into_iter().find(named).unwrap();
            let zone = spec["zone"].as_str().unwrap().to_owned().leak();
            Windows::sliding_calendar(number("size") as u32, unit, zone).offset(duration("offset"))
        }
        Some("session") => Windows::session(duration("size")),
        _ => Windows::sliding(duration("size"), duration("slide"))
            .offset(ms(number("offset").rem_euclid(number("slide")) as u64)),
    };
    let windows = windows.allowed_lateness(duration("lateness")).fire_early(duration("early"));
    if spec["processingTime"] == true { windows.processing_time() } else { windows }
}

fn play(windows: Windows, full: bool, script: &str) -> Result<()> {
    let zero = Harness::new(|_| {}).now();
    let fire = move |ctx: &Context, w: Window, sum: i64| {
        let [start, end] = [w.start, w.end].map(|time| unix(time) - unix(zero));
        let date = ctx.window_date().map(|date| format!(" {date}")).unwrap_or_default();
        emit(ctx, format!("fire {start} {end} {} {sum}{date}", w.timing as u8))
    };
    let mut h = Harness::new(|module| {
        let function = if full {
            module.full_window("t/w", windows, move |ctx, w, all: Vec<i64>| {
                fire(ctx, w, all.iter().sum())
            })
        } else {
            module.window("t/w", windows, |_, sum, n: i64| Ok(sum + n), |a, b| a + b, fire)
        };
        function.on_late(|ctx, n: i64| emit(ctx, format!("late {n}")));
    });
    for line in script.lines() {
        let parts = Vec::from_iter(line.split(" | "));
        let mut got = lines(match Vec::from_iter(parts[0].split(' '))[..] {
            ["message", time, value] => {
                h.set_event_time(zero + ms(time.parse()?))?;
                assert!(h.invoke("t/w", "k", "not a number").is_err());
                h.invoke("t/w", "k", value)?
            }
            ["watermark", time] => h.advance_watermark(zero + ms(time.parse()?))?,
            ["advance", time] => h.advance(ms(time.parse()?))?,
            _ => h.end_input()?,
        });
        got.sort();
        assert_eq!(got, parts[1..], "{windows:?}: {line}");
    }
    Ok(())
}

#[test]
fn window_vectors() -> Result<()> {
    let (_, vectors) =
        include_str!("../../window/testdata/vectors.txt").split_once("\nwindows ").unwrap();
    for vector in vectors.split("\nwindows ") {
        let (spec, script) = vector.split_once('\n').unwrap();
        for full in [false, true] {
            play(parse_windows(&serde_json::from_str(spec)?), full, script)?;
        }
    }
    Ok(())
}

#[test]
fn a_session_waits_for_its_end_and_holds_the_next_window() -> Result<()> {
    let mut h = Harness::new(|module| {
        let add = |_: &Context, all: String, text: String| Ok(all + &text);
        let merge = |a, b| format!("({a}+{b})");
        module.window("t/s", Windows::session(ms(10)), add, merge, |ctx, _, all| {
            ctx.send("t/next", "k", all)
        });
        module
            .window("t/next", Windows::tumbling(ms(10)), add, merge, |ctx, _, all| emit(ctx, all));
    });
    let zero = h.now();
    for (time, text) in [(0, "a"), (20, "b"), (10, "c"), (30, "d")] {
        h.set_event_time(zero + ms(time))?;
        h.invoke("t/s", "k", text)?;
    }
    assert!(lines(h.advance_watermark(zero + ms(39))?).is_empty());
    assert_eq!(lines(h.advance_watermark(zero + ms(40))?), ["(ac+b)d"]);
    Ok(())
}
