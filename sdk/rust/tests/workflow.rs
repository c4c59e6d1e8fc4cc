#[path = "../examples/programs/src/lib.rs"]
mod programs;
#[path = "../examples/traces/src/lib.rs"]
mod traces;

use std::{cell::Cell, time::Duration};
use weir::testing::{Harness, Outcome, RunStatus, ServiceCall};
use weir::{Error, Json, Result};

const PROGRAM: &str = "trace/program";

#[derive(serde::Deserialize)]
struct Trace {
    name: String,
    #[serde(default)]
    workflow: String,
    #[serde(default)]
    program: String,
    script: Vec<Vec<String>>,
}

struct Player<'a> {
    h: Harness,
    workflow: &'a str,
    program: Vec<programs::Op>,
    requests: Vec<ServiceCall>,
}

impl<'a> Player<'a> {
    fn new(workflow: &'a str) -> Self {
        let h = Harness::new(|module| {
            traces::register(module);
            if workflow == PROGRAM {
                programs::register(module);
            }
            // Without a waiting request, every response is an answer.
            module.function("trace/start", |ctx, input: String| ctx.send(PROGRAM, "run", input));
            // It reports each message as an effect, and holds its reply for the script.
            module.function("trace/fn", |ctx, value: String| {
                ctx.egress("out").put(ctx.key(), value)?;
                ctx.hold("reply")
            });
            module.function("trace/fn#finish", |ctx, Json((status, body)): Json<(u16, String)>| {
                ctx.complete("reply", status).send(body)
            });
        });
        Self { h, workflow, program: Vec::new(), requests: Vec::new() }
    }

    fn act(&mut self, action: &str) -> Result<Outcome> {
        let Self { h, workflow, program, requests } = self;
        let mut words = action.splitn(4, ' ');
        let [verb, first, second, rest] = [(); 4].map(|()| words.next().unwrap_or_default());
        match (verb, requests.iter().position(|call| call.path == first)) {
            ("start", _) if *workflow == PROGRAM => h.invoke("trace/start", "run", Json(program)),
            ("update" | "query", _) => {
                h.invoke(&format!("{workflow}#{verb}.{first}"), "run", second)
            }
            ("start", _) => h.invoke(workflow, "run", first),
            ("signal", _) => h.signal(workflow, "run", first, second),
            ("advance", _) => h.advance(Duration::from_millis(first.parse()?)),
            ("reply", Some(i)) => h.respond(requests.remove(i), second.parse()?, rest),
            ("fail", Some(i)) => h.fail(requests.remove(i), rest),
            ("reply" | "fail", None) => {
                h.invoke("trace/fn#finish", first, Json((second.parse::<u16>()?, rest)))
            }
            ("set", _) => {
                h.set_config("mode", first);
                Ok(Outcome::default())
            }
            ("versions", _) => Ok(Outcome::default()),
            _ => h.invoke(&format!("{workflow}#{verb}"), "run", ()),
        }
    }

    fn status(&self) -> Result<String> {
        let run = self.h.workflow(self.workflow, "run")?;
        Ok(match (run.status, run.result::<String>()) {
            (_, Ok(value)) => format!("completed {value}"),
            (RunStatus::Failed, Err(error)) => format!("failed {}", error.status()),
            (status, _) => format!("{status:?}").to_lowercase(),
        })
    }

    fn effects(&mut self, action: &str) -> Result<Vec<String>> {
        let before = self.status()?;
        let outcome = match self.act(action) {
            Err(_) if self.status()? == "paused" => Outcome::default(),
            Err(error) if action.starts_with("query") => {
                return Ok(vec![format!("answer {}", error.status())]);
            }
            outcome => outcome?,
        };
        let name = |line: &String| {
            [("trace-log", "log"), ("step-refused", "refused")]
                .into_iter()
                .find_map(|(text, effect)| line.contains(text).then(|| effect.to_owned()))
        };
        let mut effects = Vec::from_iter(outcome.logs.iter().filter_map(name));
        effects.dedup_by(|a, b| a == b && a == "refused");
        let responses = outcome.response().into_iter().chain(&outcome.completed);
        for answer in responses.filter(|_| self.workflow == PROGRAM) {
            let value = if answer.status() == 200 { answer.decode()? } else { String::new() };
            effects.push(format!("answer {} {value}", answer.status()));
        }
        for record in outcome.records {
            let verb = if record.key.is_empty() { "emit" } else { "call " };
            effects.push(format!(
                "{verb}{} {}",
                record.key.escape_ascii(),
                record.decode::<String>()?
            ));
        }
        for call in outcome.calls {
            effects.push(format!(
                "request {} {} {}",
                call.method,
                call.path,
                call.request.decode::<String>()?
            ));
            self.requests.push(call);
        }
        effects.extend(Some(self.status()?).filter(|now| *now != before && now != "running"));
        Ok(effects)
    }
}

#[test]
fn shared_traces() -> Result<()> {
    let mut traces: Vec<Trace> =
        serde_json::from_str(include_str!("../../testdata/workflow-traces/traces.json"))?;
    // The harness runs real children, and has no deployments.
    traces.retain(|t| t.workflow != "trace/parent" && t.name != "a run keeps its version");
    play(traces)
}

#[test]
fn shared_programs() -> Result<()> {
    let mut traces: Vec<Trace> =
        serde_json::from_str(include_str!("../../testdata/workflow-traces/programs.json"))?;
    traces.retain(|trace| !trace.program.contains("child"));
    for trace in &mut traces {
        trace.workflow = PROGRAM.into();
        trace.script.iter_mut().for_each(|line| line.retain(|effect| !effect.starts_with("abort")));
    }
    play(traces)
}

/// Reads the notation of programs.json, up to a closing brace.
fn parse(words: &mut std::str::SplitWhitespace) -> Vec<programs::Op> {
    let mut program = vec![programs::Op::default()];
    while let Some(word) = words.next().filter(|&word| word != "}") {
        let op = program.last_mut().unwrap();
        match (word, word.trim_end_matches("ms").parse()) {
            (";", _) => program.push(programs::Op::default()),
            ("{", _) => op.programs.push(parse(words)),
            _ if op.op.is_empty() => op.op = word.into(),
            (_, Err(_)) => op.name = word.into(),
            (_, Ok(ms)) if word.ends_with("ms") => op.ms = ms,
            (_, Ok(n)) => op.n = n as usize,
        }
    }
    program
}

fn play(traces: Vec<Trace>) -> Result<()> {
    let matches = |(got, want): (&String, &String)| match want.strip_suffix('*') {
        Some(prefix) => got.starts_with(prefix),
        None => got.trim() == want.replace("send ", "call "),
    };
    for Trace { name, workflow, program, script } in traces {
        let mut player = Player::new(&workflow);
        let program = program.replace('{', " { ").replace('}', " } ").replace(';', " ; ");
        player.program = parse(&mut program.split_whitespace());
        for line in script {
            let (got, want) = (player.effects(&line[0])?, &line[1..]);
            assert!(
                got.len() == want.len() && got.iter().zip(want).all(matches),
                "{name}: {line:?}: got {got:?}"
            );
        }
    }
    Ok(())
}

#[test]
fn cancelling_a_parent_compensates_its_child() -> Result<()> {
    let mut player = Player::new("trace/parent");
    for action in ["start", "reply reserve 200", "cancel", "advance 10"] {
        player.act(action)?;
    }
    assert_eq!(player.h.workflow("trace/parent", "run")?.waiting_for, ["call trace/saga"]);
    assert_eq!(player.act("reply release 200")?.completed[0].status(), 409);
    assert_eq!(player.h.workflow("trace/saga", "child")?.status, RunStatus::Cancelled);
    Ok(())
}

#[test]
fn a_call_returns_the_reply_or_the_failure() -> Result<()> {
    let mut h = Harness::new(|module| {
        module.function("t/half", |ctx, n: i64| {
            if n % 2 == 0 { ctx.reply(n / 2) } else { Err(Error::terminal(422, "odd")) }
        });
        module.workflow("t/run", async |wf, n: i64| wf.call::<i64>("t/half", "k", n).await);
    });
    assert_eq!(h.invoke("t/run", "a", 8)?.reply::<i64>()?, 4);
    assert_eq!(h.invoke("t/run", "a", 2)?.reply::<i64>()?, 4);
    assert_eq!(h.invoke("t/run", "b", 3)?.response().unwrap().status(), 422);
    assert_eq!(h.invoke("t/run", "c", "x")?.response().unwrap().status(), 400);
    Ok(())
}

#[test]
fn a_mistake_pauses_the_run() {
    let mut h = Harness::new(|module| {
        let runs = Cell::new(0);
        module.workflow("t/global", async move |wf, ()| wf.send("t/x", "k", runs.replace(1)));
        module.workflow("t/foreign", async |_, ()| std::future::pending::<Result<()>>().await);
        module.workflow("t/self", async |wf, ()| wf.call::<()>("t/self", "run", ()).await);
        module.workflow("t/typo", async |wf, ()| wf.call::<()>("t/none", "k", ()).await);
    });
    for (name, want) in [
        ("t/global", "diverged at step 1"),
        ("t/foreign", "deadlock"),
        ("t/self", "its own result"),
        ("t/typo", "not registered"),
    ] {
        let error = h.invoke(name, "run", ()).unwrap_err().to_string();
        assert!(error.contains("is paused") && error.contains(want), "{error}");
    }
}

#[test]
fn a_signal_between_two_waits_is_kept() -> Result<()> {
    const SECOND: Duration = Duration::from_secs(1);
    let mut h = Harness::new(|module| {
        module.workflow("t/run", async |wf, ()| {
            weir::workflow::race(wf.signal::<()>("go"), wf.sleep(SECOND)).await?;
            wf.sleep(SECOND).await?;
            wf.signal::<i64>("go").await
        });
    });
    h.invoke("t/run", "a", ())?;
    h.advance(SECOND)?;
    h.signal("t/run", "a", "go", 7)?;
    assert_eq!(h.advance(SECOND)?.completed[0].decode::<i64>()?, 7);
    Ok(())
}

#[test]
fn a_join_that_is_dropped_with_a_signal_is_logged() -> Result<()> {
    let mut h = Harness::new(|module| {
        module.workflow("t/run", async |wf, ()| {
            let both = weir::workflow::all(["a", "b"].map(|name| wf.signal::<()>(name)));
            weir::workflow::race(both, wf.signal::<()>("stop")).await.map(drop)
        });
    });
    for (last, warnings) in [("b", 0), ("stop", 1)] {
        h.invoke("t/run", last, ())?;
        h.signal("t/run", last, "a", ())?;
        assert_eq!(h.signal("t/run", last, last, ())?.logs.len(), warnings);
    }
    Ok(())
}

#[test]
fn a_run_keeps_the_event_time_of_its_start() -> Result<()> {
    let mut h = Harness::new(|module| {
        module.function("t/clock", |ctx, ()| {
            let time = ctx.event_time().duration_since(std::time::UNIX_EPOCH)?;
            ctx.egress("out").put("k", time.as_secs() as i64)
        });
        module.workflow("t/run", async |wf, ()| {
            wf.signal::<()>("go").await?;
            wf.send("t/clock", "k", ())?;
            wf.call::<()>("t/clock", "k", ()).await
        });
    });
    for seconds in [77, 99] {
        h.set_event_time(std::time::UNIX_EPOCH + Duration::from_secs(seconds))?;
        h.invoke("t/run", "a", ())?;
    }
    let records = h.signal("t/run", "a", "go", ())?.records;
    assert_eq!(records.iter().map(|r| r.decode()).collect::<Result<Vec<i64>>>()?, [77, 77]);
    Ok(())
}
