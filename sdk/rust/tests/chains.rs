//! Checks the harness's chained windows and late records in edition 2.

use std::time::{Duration, UNIX_EPOCH};
use weir::testing::Harness;
use weir::{Context, Module, Result, Timing, ValueState, Windows};

static LAST: ValueState<i64> = ValueState::new("last");

fn ms(n: u64) -> Duration {
    Duration::from_millis(n)
}

fn register(module: &mut Module) {
    module.edition(2);
    let add = |_: &Context, sum: i64, n: i64| Ok(sum + n);
    for (name, windows) in
        [("t/tumbling", Windows::tumbling(ms(10))), ("t/session", Windows::session(ms(10)))]
    {
        let windows = windows.allowed_lateness(ms(50)).fire_early(ms(5));
        module.window(name, windows, add, |a, b| a + b, |ctx, _, n| ctx.send("t/relay", "k", n));
    }
    let early = Windows::tumbling(ms(10)).fire_early(ms(5));
    module.window(
        "t/ontime",
        early.allowed_lateness(ms(50)),
        add,
        |a, b| a + b,
        |ctx, window, n| {
            if window.timing == Timing::OnTime { ctx.send("t/relay", "k", n) } else { Ok(()) }
        },
    );
    module.window("t/early", early, add, |a, b| a + b, |ctx, _, n| ctx.send("t/changed", "k", n));
    module
        .function("t/changed", |ctx, n: i64| {
            if LAST.get(ctx)? == Some(n) {
                return Ok(());
            }
            LAST.set(ctx, &n)?;
            ctx.send("t/relay", "k", n)
        })
        .state(&LAST);
    module.function("t/relay", |ctx, n: i64| {
        if n < 100 { ctx.send("t/total", (n % 2).to_string(), n) } else { Ok(()) }
    });
    module.window(
        "t/total",
        Windows::tumbling(ms(100)),
        add,
        |a, b| a + b,
        |ctx, _, n| ctx.egress("out").put(ctx.key(), n),
    );
}

#[test]
fn only_the_last_firing_counts() -> Result<()> {
    let mut h = Harness::new(register);
    for line in include_str!("../../window/testdata/chains.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
    {
        let parts = Vec::from_iter(line.split(" | "));
        let words = Vec::from_iter(parts[0].split(' '));
        let at = ms(words[1].parse()?);
        let outcome = match words[0] {
            "advance" => h.advance(at)?,
            "watermark" => h.advance_watermark(UNIX_EPOCH + at)?,
            function => {
                h.set_event_time(UNIX_EPOCH + at)?;
                h.invoke(function, "k", words[2].parse::<i64>()?)?
            }
        };
        let mut got = Vec::new();
        for record in &outcome.records {
            got.push(format!(
                "{} {}",
                String::from_utf8_lossy(&record.key),
                record.decode::<i64>()?
            ));
        }
        for record in &outcome.late_records {
            got.push(format!("late {}", record.decode::<i64>()?));
        }
        assert_eq!(got, parts[1..], "{line}");
    }
    Ok(())
}
