//! Interprets the programs of tools/internal/e2e/payments/program_test.go.

use serde::{Deserialize, Serialize};
use std::time::{Duration, UNIX_EPOCH};
use weir::workflow::{Compensation, Var};
use weir::{Context, Error, Json, Module, Result, ValueState, Workflow};

const VERSION: u32 = 1;

static LINES: ValueState<String> = ValueState::new("lines");

#[derive(Clone, Serialize, Deserialize)]
struct Program {
    root: String,
    bank: String,
    start: u64,
    parts: Vec<Vec<Op>>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Op {
    r#do: String,
    id: String,
    ms: u64,
    #[serde(default)]
    ops: Vec<Op>,
    account: String,
    card: String,
    via: String,
    key: String,
    change: String,
}

#[derive(Clone)]
struct Run {
    wf: Workflow,
    program: Program,
    cents: Var<u32>,
    compensations: Var<Vec<Compensation>>,
}

async fn interpret(wf: Workflow, Json(mut program): Json<Program>) -> Result<u32> {
    let (ops, cents) = (program.parts.remove(0), wf.var(100));
    let compensations = wf.var(Vec::new());
    let run = Run { wf: wf.clone(), program: program.clone(), cents, compensations };
    wf.on_signal("raise", async move |_, ()| {
        cents.update(|cents| *cents += 1);
        Ok(())
    });
    let tipped = run.clone();
    wf.on_update("tip", async move |_, Json(op): Json<Op>| tipped.step(&op).await);
    run.each(&ops).await?;
    if wf.is_cancelled() {
        return Err(Error::cancelled()); // pay has only noted the error
    }
    if program.parts.is_empty() {
        Ok(VERSION)
    } else {
        wf.continue_as_new_with(move || Json(program)).await
    }
}

fn is_final(outcome: &str) -> bool {
    outcome.starts_with("201") || outcome == "402"
}

impl Run {
    async fn each(&self, ops: &[Op]) -> Result<()> {
        for op in ops {
            Box::pin(self.step(op)).await?;
        }
        Ok(())
    }

    async fn step(&self, op: &Op) -> Result<()> {
        let (wf, duration) = (&self.wf, Duration::from_millis(op.ms));
        let nested = || Json(Program { parts: vec![op.ops.clone()], ..self.program.clone() });
        match op.r#do.as_str() {
            "pay" => self.pay(op).await,
            "accept" => self.note(&op.id, "accepted").await,
            "sleep" | "timer" => wf.sleep(duration).await,
            "until" => {
                wf.sleep_until(UNIX_EPOCH + Duration::from_millis(self.program.start + op.ms)).await
            }
            "inserted" if VERSION % 2 == 1 => Ok(()),
            "each" | "inserted" => self.each(&op.ops).await,
            "shield" => wf.shield(self.each(&op.ops)).await,
            "all" => {
                let branches = op.ops.chunks(1);
                wf.map(branches, op.ops.len(), async |ops| self.each(ops).await).await.map(drop)
            }
            "wait" => match wf.signal_within::<()>(&op.id, duration).await? {
                Some(()) => self.each(&op.ops[..1]).await,
                None => self.each(&op.ops[1..]).await,
            },
            "child" => wf.child("rust/run", nested()).await,
            "peer" => {
                let path = format!("/go/run/{}", op.id);
                wf.request("peer", "POST", &path).send(nested()).await.map(drop)
            }
            "undo" => {
                let (run, ops) = (self.clone(), op.ops.clone());
                let compensation = wf.compensate(async move |_| run.each(&ops).await);
                self.compensations.update(|all| all.push(compensation));
                Ok(())
            }
            "keep" => {
                self.compensations.update(std::mem::take).into_iter().for_each(|c| c.withdraw());
                Ok(())
            }
            "fail" => Err(Error::terminal(422, "as planned")),
            other => Err(Error::new(format!("unknown op {other}"))),
        }
    }

    async fn note(&self, id: &str, outcome: &str) -> Result<()> {
        let line = format!("{id} {outcome}\n");
        self.wf.shield(async { self.wf.call("rust/book", &self.program.root, line).await }).await
    }

    async fn pay(&self, op: &Op) -> Result<()> {
        let changed = |what| op.change == what && VERSION.is_multiple_of(2);
        let (cents, edited) = (self.cents.get(), changed("body"));
        let body = format!(
            r#"{{"account":"{}","card":"{}","cents":{cents},"edited":{edited}}}"#,
            op.account, op.card
        );
        if changed("key") {
            self.wf.uuid();
        }
        let key = match op.key.as_str() {
            "own" => Some(format!("{}:{}", op.id, self.program.start)),
            "uuid" => Some(self.wf.uuid()),
            _ => None,
        };
        let mut outcome = self.send(key.as_deref(), &body).await;
        for _ in 0..3 {
            if key.is_none() || is_final(&outcome) {
                break;
            }
            outcome = "unknown".into();
            if self.wf.sleep(Duration::from_millis(300)).await.is_err() {
                break;
            }
            let again = self.send(key.as_deref(), &body).await;
            if is_final(&again) {
                outcome = again;
            }
        }
        self.note(&op.id, &outcome).await
    }

    async fn send(&self, key: Option<&str>, body: &str) -> String {
        let mut request = self.wf.request("bank", "POST", "/charges");
        if let Some(key) = key {
            request = request.header("Idempotency-Key", key);
        }
        match request.send(body).await {
            Ok(result) => format!("{}{}", result.status, String::from_utf8_lossy(&result.body)),
            Err(error) if error.is_outcome_unknown() => "unknown".into(),
            Err(_) => "failed".into(),
        }
    }
}

fn book(ctx: &Context, line: String) -> Result<()> {
    let all = LINES.get(ctx)?.unwrap_or_default();
    if line.is_empty() { ctx.reply(all) } else { LINES.set(ctx, &(all + &line)) }
}

fn register(module: &mut Module) {
    module.edition(3).service("bank").service("peer").workflow("rust/run", interpret);
    module.function("rust/book", book).state(&LINES);
}

weir::export!(register);
