//! Checks that the harness orders messages as the server does.

include!("../../../cmd/weir/testdata/ordered/lib.rs");

use weir::testing::{Harness, Input, Outcome};

fn lines(outcome: Outcome) -> Vec<String> {
    outcome.records.iter().map(|record| record.decode().unwrap()).collect()
}

#[test]
fn conformance_script() -> Result<()> {
    let mut h = Harness::new(register);
    for line in include_str!("../../../cmd/weir/testdata/ordered/script.txt").lines() {
        let parts = Vec::from_iter(line.split(" | "));
        let result =
            h.run_steps(&["test/split", "test/parse"], &["test/item"], "", Input::new(parts[0])?);
        let late = result.as_ref().is_err_and(|error| error.to_string().contains("late message"));
        assert_eq!(late, line.contains("refused"));
        assert_eq!(lines(result.unwrap_or_default()), parts[1..]);
    }
    let want =
        ["timer:80:x 75/74", "ring-x 80/80", "timer:95:y 90/89", "ring-y 95/253402300799999"];
    assert_eq!(lines(h.end_input()?), want);
    Ok(())
}

static COUNT: weir::ValueState<i64> = weir::ValueState::new("count");

fn harness() -> Harness {
    Harness::new(|module| {
        register(module);
        module.function("own/stateful", relay).state(&COUNT);
        module.function("own/delay", |ctx, text: String| {
            ctx.after(Duration::from_millis(1)).send("test/item", "k", text)
        });
    })
}

fn order_through(function: &str, prefix: &str) -> Result<String> {
    let mut h = harness();
    h.set_event_time(time("5")?)?;
    let positions = [("b", 0, 0), ("a", 10, 0), ("a", 2, 10), ("a", 2, 9)];
    for (i, (topic, partition, offset)) in positions.into_iter().enumerate() {
        let record = Input::new(format!("{prefix}{i}"))?.source(topic, partition, offset);
        assert!(h.deliver(function, "k", record)?.records.is_empty());
    }
    Ok(lines(h.advance_watermark(time("5")?)?).iter().map(|line| &line[..1]).collect())
}

#[test]
fn ties_follow_the_position_except_behind_a_function_with_state() -> Result<()> {
    assert_eq!(order_through("test/item#low", "")?, "3210");
    assert_eq!(order_through("test/relay", "item ")?, "3210");
    assert_eq!(order_through("own/stateful", "item ")?, "0123");
    Ok(())
}

#[test]
fn ties_keep_the_order_of_their_records_through_service_calls() -> Result<()> {
    let mut h = Harness::new(|module| {
        register(module);
        module.service("api");
        module.function("own/lookup", |ctx, text: String| {
            ctx.call("api", "GET", &format!("/{text}")).send((), "done")
        });
        module.result_handler("own/lookup#done", |ctx, result| {
            ctx.send("test/item", "k", result.body)
        });
    });
    h.set_event_time(time("5")?)?;
    let mut calls = Vec::new();
    for offset in [0, 1] {
        calls.extend(
            h.deliver("own/lookup", "k", Input::new(offset)?.source("in", 0, offset))?.calls,
        );
    }
    for call in calls.into_iter().rev() {
        let path = call.path.clone();
        h.respond(call, 200, path)?;
    }
    assert_eq!(lines(h.advance_watermark(time("5")?)?), ["/0 5/4", "/1 5/4"]);
    Ok(())
}

#[test]
fn requests_and_delayed_messages_are_delivered_at_once() -> Result<()> {
    let mut h = harness();
    assert_eq!(lines(h.invoke("test/item", "k", "request")?), ["request at once"]);
    h.invoke("own/delay", "k", "delayed")?;
    assert_eq!(lines(h.advance(Duration::from_millis(1))?), ["delayed at once"]);
    Ok(())
}
