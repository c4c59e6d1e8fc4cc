//! Continuing as new while a handler is running, in edition 3.

use std::time::Duration;
use weir::testing::Harness;
use weir::{Result, Workflow};

const RUN: &str = "t/run";
const SECOND: Duration = Duration::from_secs(1);

async fn adder(wf: Workflow, start: i64, late: bool) -> Result<i64> {
    if start > 0 {
        return Ok(start);
    }
    let total = wf.var(0);
    wf.on_signal("add", async move |wf, n: i64| {
        wf.signal::<()>("confirm").await?;
        total.set(total.get() + n);
        Ok(())
    });
    wf.sleep(SECOND).await?;
    if late {
        return wf.continue_as_new_with(move || total.get()).await;
    }
    wf.continue_as_new(total.get()).await
}

fn adding(late: bool) -> Result<Harness> {
    let mut h = Harness::new(|module| {
        module.edition(3).workflow(RUN, async move |wf, start| adder(wf, start, late).await);
    });
    h.invoke(RUN, "k", 0i64)?;
    h.signal(RUN, "k", "add", 7i64)?;
    Ok(h)
}

#[test]
fn the_input_is_taken_after_the_running_handlers() -> Result<()> {
    let mut h = adding(true)?;
    h.advance(SECOND)?;
    h.signal(RUN, "k", "confirm", ())?;
    assert_eq!(h.workflow(RUN, "k")?.result::<i64>()?, 7);
    Ok(())
}

#[test]
fn an_input_that_a_running_handler_can_outdate_pauses_the_run() -> Result<()> {
    let error = adding(false)?.advance(SECOND).unwrap_err();
    assert!(error.to_string().contains("use continue_as_new_with"), "{error}");
    Ok(())
}
