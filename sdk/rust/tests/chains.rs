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
    let (late, merge) = (early.allowed_lateness(ms(50)), |a, b| a + b);
    for (name, windows, to) in [
        ("t/early", early, "t/difference"),
        ("t/shown", late, "t/count"),
        ("t/stored", late, "t/store"),
    ] {
        module.window(name, windows, add, merge, move |ctx, _, n| ctx.send(to, "k", n));
    }
    module.window("t/flowing", early, add, merge, |ctx, _, n| {
        ctx.send("t/flow", (n % 10).to_string(), n)
    });
    module.window("t/repeating", early, add, merge, |ctx, _, n| {
        ctx.send("t/changed", (n / 10).to_string(), n)
    });
    register_relays(module);
    let emit = |ctx: &Context, _, n: i64| ctx.egress("out").put(ctx.key(), n);
    module.window("t/total", Windows::tumbling(ms(100)), add, merge, emit);
    module
        .full_window("t/final", early.allowed_lateness(ms(80)), |_, _, _: Vec<i64>| Ok(()))
        .on_final(|ctx, _, all: Vec<i64>| ctx.send("t/store", "last", all.iter().sum::<i64>()));
    module
        .window("t/last", Windows::tumbling(ms(100)), add, merge, |_, _, _| Ok(()))
        .on_final(|ctx, _, n: i64| ctx.egress("out").put(ctx.key(), n));
}

fn register_relays(module: &mut Module) {
    module
        .function("t/difference", |ctx, n: i64| {
            ctx.send("t/total", "0", n - LAST.get(ctx)?.unwrap_or(0))?;
            LAST.set(ctx, &n)
        })
        .state(&LAST);
    module
        .function("t/changed", |ctx, n: i64| {
            if LAST.get(ctx)?.is_none() && n > 4 {
                ctx.send("t/total", "1", n)?;
            }
            LAST.set(ctx, &n)
        })
        .state(&LAST);
    module
        .function("t/count", |ctx, _: i64| {
            let count = LAST.get(ctx)?.unwrap_or(0) + 1;
            LAST.set(ctx, &count)?;
            ctx.egress("out").put(ctx.key(), count)
        })
        .state(&LAST);
    module
        .function("t/store", |ctx, n: i64| {
            LAST.set(ctx, &n)?;
            ctx.send("t/relay", ctx.key(), n)
        })
        .state(&LAST);
    module.function("t/relay", |ctx, n: i64| {
        let to = if ctx.key() == b"last" { "t/last" } else { "t/total" };
        if n < 100 { ctx.send(to, (n % 2).to_string(), n) } else { Ok(()) }
    });
    module.workflow("t/flow", async |wf, n: i64| wf.send("t/total", "0", n));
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
            "advance" => h.advance(at),
            "watermark" => h.advance_watermark(UNIX_EPOCH + at),
            function => {
                h.set_event_time(UNIX_EPOCH + at)?;
                h.invoke(function, "k", words[2].parse::<i64>()?)
            }
        };
        if parts[1..] == ["refused"] {
            let error = outcome.expect_err(line).to_string();
            let refusals = ["t/total cannot add this result", "t/flow cannot start with this"];
            assert!(refusals.iter().any(|text| error.contains(text)), "{line}: {error}");
            continue;
        }
        let (outcome, mut got) = (outcome?, Vec::new());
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
