//! The workflows of sdk/testdata/workflow-traces/README.md.

use std::time::Duration;
use weir::workflow::{Either, Step, all, join, race, race_all};
use weir::{Encode, Error, Module, Result, Workflow};

const SECOND: Duration = Duration::from_secs(1);

fn call(wf: &Workflow, key: &str, value: impl Encode) -> Step<String> {
    wf.call("trace/fn", key, value)
}

fn emit(wf: &Workflow, value: &str) -> Result<()> {
    wf.egress("out").put("", value)
}

async fn sequence(wf: Workflow, input: String) -> Result<u32> {
    let a = call(&wf, "a", input).await?;
    let response = wf.request("svc", "POST", "/charge").send(a).await?;
    wf.sleep(SECOND).await?;
    wf.send("trace/fn", "b", response.body)?;
    Ok(response.status.into())
}

async fn first(wf: Workflow, (): ()) -> Result<String> {
    let (mut a, mut b) = (call(&wf, "a", ()), call(&wf, "b", ()));
    let (index, winner) = race_all([&mut a, &mut b]).await?;
    emit(&wf, &winner)?;
    Ok(if index == 0 { winner + &b.await? } else { a.await? + &winner })
}

async fn branches(wf: Workflow, (): ()) -> Result<String> {
    let branch = async |key| call(&wf, &format!("{key}2"), call(&wf, key, ()).await?).await;
    let (a, b) = join(branch("a"), branch("b")).await;
    Ok(a? + &b?)
}

async fn collect(wf: Workflow, input: String) -> Result<String> {
    loop {
        match race(wf.signal::<String>("item"), wf.sleep(SECOND)).await? {
            Either::Left(value) if value == "end" => return Ok(input),
            Either::Left(value) if value == "next" => return wf.continue_as_new(input + "+").await,
            Either::Left(value) => emit(&wf, &value)?,
            Either::Right(()) => emit(&wf, "tick")?,
        }
    }
}

async fn either(wf: Workflow, (): ()) -> Result<String> {
    let mut values = String::new();
    for _ in 0..3 {
        values += &race_all([wf.signal::<String>("a"), wf.signal("b")]).await?.1;
    }
    Ok(values)
}

async fn reawait(wf: Workflow, (): ()) -> Result<String> {
    let mut signal = wf.signal("go");
    let winner = race(&mut signal, wf.sleep(SECOND)).await?;
    call(&wf, "a", ()).await?;
    if let Either::Left(value) = winner { Ok(value) } else { signal.await }
}

async fn deadline(wf: Workflow, (): ()) -> Result<&'static str> {
    let mut timer = wf.sleep(SECOND);
    while let Either::Left(item) = race(wf.signal::<String>("item"), &mut timer).await? {
        call(&wf, "a", item).await?;
    }
    Ok("late")
}

async fn saga(wf: Workflow, (): ()) -> Result<&'static str> {
    let attempt = async {
        call(&wf, "reserve", ()).await?;
        race(wf.signal::<()>("go"), wf.sleep(SECOND)).await?;
        call(&wf, "charge", ()).await
    };
    let Err(error) = attempt.await else { return Ok("paid") };
    wf.sleep(Duration::from_millis(10)).await?;
    call(&wf, "release", ()).await?;
    Err(error)
}

struct Cleanup<'a>(&'a Workflow);

impl Drop for Cleanup<'_> {
    fn drop(&mut self) {
        emit(self.0, "cleanup").unwrap();
    }
}

async fn cleanup(wf: Workflow, (): ()) -> Result<String> {
    wf.log("trace-log");
    let _cleanup = Cleanup(&wf);
    let _ = call(&wf, "a", ()).await;
    call(&wf, "b", ()).await
}

async fn stable(wf: Workflow, (): ()) -> Result<&'static str> {
    let start = wf.now();
    emit(&wf, &wf.config("mode")?)?;
    call(&wf, "a", wf.uuid()).await?;
    emit(&wf, &wf.config("mode")?)?;
    call(&wf, "b", wf.now().duration_since(start)?.as_millis().to_string()).await?;
    Ok("ok")
}

async fn broken(wf: Workflow, input: String) -> Result<&'static str> {
    emit(&wf, "before")?;
    if input == "terminal" {
        return Err(Error::terminal(422, "refused"));
    }
    if wf.config("mode")? == "fixed" { Ok("ok") } else { Err("a bug".into()) }
}

async fn undo(wf: &Workflow) -> Result<String> {
    wf.sleep(Duration::from_millis(10)).await?;
    call(wf, "undo", ()).await
}

async fn checked(wf: Workflow, (): ()) -> Result<String> {
    call(&wf, "a", ()).await?;
    if wf.is_cancelled() { undo(&wf).await } else { Ok(String::new()) }
}

async fn joined(wf: Workflow, (): ()) -> Result<String> {
    let _ = join(call(&wf, "a", ()), wf.signal::<()>("go")).await;
    undo(&wf).await
}

async fn shielded(wf: Workflow, (): ()) -> Result<String> {
    wf.shield(undo(&wf)).await?;
    wf.signal("go").await
}

async fn parallel(wf: Workflow, (): ()) -> Result<()> {
    let branch = async |key| {
        let slept = wf.sleep(SECOND).await;
        call(&wf, key, ()).await?;
        emit(&wf, key).and(slept)
    };
    all([branch("a"), branch("b")]).await.map(drop)
}

async fn busy(wf: Workflow, (): ()) -> Result<String> {
    let a = call(&wf, "a", ());
    if race(wf.signal::<()>("go"), wf.sleep(SECOND)).await.is_err() {
        emit(&wf, "cancelled")?;
    }
    a.await
}

async fn beside(wf: Workflow, (): ()) -> Result<String> {
    let ship = async { wf.signal::<String>("go").await.and_then(|_| emit(&wf, "shipped")) };
    let (undone, shipped) = join(wf.shield(undo(&wf)), ship).await;
    shipped.and(undone)
}

async fn adopted(wf: Workflow, (): ()) -> Result<String> {
    let mut signal = wf.signal("go");
    race(wf.shield(async { wf.sleep(SECOND / 100).await }), &mut signal).await?;
    wf.shield(signal).await
}

async fn polling(wf: Workflow, (): ()) -> Result<()> {
    let poll = async { while call(&wf, "a", ()).await.is_ok() {} };
    let wait = async {
        let _ = wf.signal::<()>("go").await;
        emit(&wf, "stopped")
    };
    join(poll, wait).await.1
}

async fn late(wf: Workflow, (): ()) -> Result<&'static str> {
    let (signal, timer) = (wf.signal::<String>("go"), wf.sleep(SECOND / 100));
    call(&wf, "a", ()).await?;
    Ok(if race(signal, timer).await? == Either::Right(()) { "timeout" } else { "signal" })
}

async fn early(wf: Workflow, input: String) -> Result<()> {
    loop {
        let waits = [wf.signal::<String>("a"), wf.signal("b")];
        call(&wf, "x", ()).await?;
        if !input.is_empty() {
            return wf.continue_as_new("").await;
        }
        emit(&wf, &race_all(waits).await?.1)?;
    }
}

async fn watched(wf: Workflow, (): ()) -> Result<String> {
    let work = async {
        call(&wf, "b", ()).await?;
        wf.signal("go").await
    };
    join(checked(wf.clone(), ()), work).await.1
}

async fn abort(wf: Workflow, (): ()) -> Result<String> {
    let branch = async |key| {
        call(&wf, key, ()).await?;
        if key == "a" { Err(Error::cancelled()) } else { Ok(()) }
    };
    let _ = all([branch("a"), branch("b")]).await;
    undo(&wf).await
}

pub fn register(module: &mut Module) {
    module.egress("out").service("svc").config_or("mode", "none");
    module.workflow("trace/sequence", sequence);
    module.workflow("trace/all", async |wf, ()| {
        Ok(all(["a", "b", "c"].map(|key| call(&wf, key, ()))).await?.concat())
    });
    module.workflow("trace/race", first);
    module.workflow("trace/branches", branches);
    module.workflow("trace/collect", collect);
    module.workflow("trace/either", either);
    module.workflow("trace/reawait", reawait);
    module.workflow("trace/deadline", deadline);
    module.workflow("trace/saga", saga);
    module.workflow("trace/cleanup", cleanup);
    module.workflow("trace/stable", stable);
    module.workflow("trace/parent", async |wf, input: String| {
        wf.call::<String>("trace/saga", "child", input).await
    });
    for version in [1, 2] {
        module.workflow_version("trace/versions", version, async move |wf, ()| {
            call(&wf, "a", ()).await.map(|_| format!("v{version}"))
        });
    }
    module.workflow("trace/broken", broken);
    module.workflow("trace/checked", checked);
    module.workflow("trace/joined", joined);
    module.workflow("trace/shielded", shielded);
    module.workflow("trace/parallel", parallel);
    module.workflow("trace/busy", busy);
    module.workflow("trace/early", early);
    module.workflow("trace/beside", beside);
    module.workflow("trace/adopted", adopted);
    module.workflow("trace/polling", polling);
    module.workflow("trace/late", late);
    module.workflow("trace/watched", watched);
    module.workflow("trace/abort", abort);
}

weir::export!(register);
