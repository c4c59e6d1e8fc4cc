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

async fn gate(wf: Workflow, start: i64) -> Result<i64> {
    if start > 0 {
        return Ok(start);
    }
    let (open, total) = (wf.var(false), wf.var(0));
    wf.on_signal("open", async move |_, (): ()| {
        open.set(true);
        Ok(())
    });
    wf.on_signal("add", async move |wf, n: i64| {
        wf.sleep(2 * SECOND).await?;
        wf.condition(move || open.get()).await?;
        total.set(n);
        Ok(())
    });
    wf.sleep(SECOND).await?;
    wf.continue_as_new_with(move || total.get().max(1)).await
}

#[test]
fn the_run_waits_for_the_condition_of_a_handler() -> Result<()> {
    let mut h = Harness::new(|module| {
        module.edition(3).workflow(RUN, gate);
    });
    h.invoke(RUN, "k", 0i64)?;
    h.signal(RUN, "k", "add", 7i64)?;
    h.advance(9 * SECOND)?;
    h.signal(RUN, "k", "open", ())?;
    assert_eq!(h.workflow(RUN, "k")?.result::<i64>()?, 7);
    Ok(())
}

#[test]
fn a_child_reports_an_unknown_outcome() -> Result<()> {
    let mut h = Harness::new(|module| {
        module.edition(3).service("bank");
        module.workflow("t/charge", async |wf: Workflow, (): ()| {
            wf.request("bank", "POST", "/").send(()).await.map(drop)
        });
        module.workflow(RUN, async |wf: Workflow, (): ()| {
            let result = wf.child::<()>("t/charge", ()).await;
            Ok(i64::from(result.is_err_and(|e| e.is_outcome_unknown())))
        });
    });
    let mut outcome = h.invoke(RUN, "k", ())?;
    h.fail(outcome.calls.remove(0), "timeout")?;
    assert_eq!(h.workflow(RUN, "k")?.result::<i64>()?, 1);
    Ok(())
}
