//! Interprets the programs of sdk/testdata/workflow-traces/README.md.

use serde::{Deserialize, Serialize};
use std::{pin::Pin, time::Duration};
use weir::workflow::{Either, Var, all, race, race_all};
use weir::{Error, Json, Module, Result, Workflow};

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Op {
    pub op: String,
    pub name: String,
    pub n: usize,
    pub ms: i64,
    #[serde(rename = "do")]
    pub programs: Vec<Vec<Op>>,
}

impl Op {
    fn delay(&self) -> Duration {
        Duration::from_millis(self.ms.unsigned_abs())
    }

    fn program(&self, index: usize) -> &[Op] {
        self.programs.get(index).map_or(&[], Vec::as_slice)
    }
}

type Log = Var<Vec<String>>;

fn note(log: Log, entry: impl Into<String>) {
    log.update(|log| log.push(entry.into()));
}

fn joined(log: Log) -> Result<String> {
    Ok(log.with(|log| log.join(",")))
}

fn run<'a>(
    wf: &'a Workflow,
    log: Log,
    program: &'a [Op],
) -> Pin<Box<dyn Future<Output = Result<()>> + 'a>> {
    Box::pin(async move {
        for op in program {
            execute(wf, log, op).await?;
        }
        Ok(())
    })
}

async fn execute(wf: &Workflow, log: Log, op: &Op) -> Result<()> {
    let body = op.program(0).to_vec();
    match op.op.as_str() {
        "send" => wf.send("trace/fn", &op.name, ())?,
        "settle" => {
            let branches =
                op.programs.iter().map(|program| async { Ok(run(wf, log, program).await) });
            return all(branches).await?.into_iter().collect();
        }
        "map" => _ = wf.map(&op.programs, op.n, async |item| run(wf, log, item).await).await?,
        "try" => {
            if let Err(error) = run(wf, log, &body).await {
                note(log, if error.is_cancelled() { "cancelled" } else { "failed" });
                run(wf, log, op.program(1)).await?;
            }
        }
        "fail" => return Err(Error::terminal(422, "no")),
        "error" => return Err("a bug".into()),
        "shield" => wf.shield(run(wf, log, &body)).await?,
        "compensate" => _ = wf.compensate(async move |wf| run(&wf, log, &body).await),
        "on" => wf.on_signal(&op.name, async move |wf, value: String| {
            note(log, value);
            run(&wf, log, &body).await
        }),
        "update" => wf.on_update(&op.name, async move |wf, value: String| {
            note(log, value);
            run(&wf, log, &body).await?;
            joined(log)
        }),
        "loop" => loop {
            run(wf, log, &body).await?;
        },
        "continue" => return wf.continue_as_new(Json(body)).await,
        "until" => {
            let mut deadline = wf.sleep(op.delay());
            while let Either::Left(value) = race(step(wf, op), &mut deadline).await? {
                note(log, value);
                run(wf, log, &body).await?;
            }
            note(log, "late");
        }
        "condition" => {
            let holds = || log.with(Vec::len) >= op.n;
            if op.ms == 0 {
                wf.condition(holds).await?;
            } else if !wf.condition_within(op.delay(), holds).await? {
                note(log, "timeout");
            }
        }
        _ => note(log, wait(wf, op).await?.unwrap_or("timeout".into())),
    }
    Ok(())
}

async fn wait(wf: &Workflow, op: &Op) -> Result<Option<String>> {
    match op.op.as_str() {
        "within" if op.ms < 0 => wf.signal_until(&op.name, wf.now() - op.delay()).await,
        "within" => wf.signal_within(&op.name, op.delay()).await,
        "race" => Ok(Some(race_all(op.program(0).iter().map(|op| step(wf, op))).await?.1)),
        "helper" => match race(step(wf, op), wf.sleep(op.delay())).await? {
            Either::Left(value) => Ok(Some(value)),
            Either::Right(()) => Ok(None),
        },
        _ => step(wf, op).await.map(Some),
    }
}

async fn step(wf: &Workflow, op: &Op) -> Result<String> {
    match op.op.as_str() {
        "call" => wf.call("trace/fn", &op.name, ()).await,
        "child" => wf.call("trace/saga", &op.name, ()).await,
        "request" => {
            Ok(String::from_utf8(wf.request("svc", "POST", &op.name).send(()).await?.body)?)
        }
        "sleep" => wf.sleep(op.delay()).await.map(|()| "slept".into()),
        _ => wf.signal(&op.name).await,
    }
}

pub fn register(module: &mut Module) {
    module.edition(2).service("svc");
    module.workflow("trace/program", async |wf, Json(program): Json<Vec<Op>>| {
        let log = wf.var(Vec::new());
        wf.on_query("log", move |_, ()| joined(log));
        run(&wf, log, &program).await?;
        joined(log)
    });
}

weir::export!(register);
