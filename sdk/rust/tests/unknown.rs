//! Calls whose outcome is unknown.

use weir::testing::Harness;
use weir::{Result, Workflow};

/// Makes two requests with one key, and returns their outcomes.
async fn pay(wf: Workflow, (): ()) -> Result<String> {
    let mut outcomes = Vec::new();
    for _ in 0..2 {
        let request = wf.request("bank", "POST", "/").header("Idempotency-Key", "order-7");
        outcomes.push(match request.send(()).await {
            Ok(response) => response.status.to_string(),
            Err(error) => format!("unknown={}", error.is_outcome_unknown()),
        });
    }
    Ok(outcomes.join(" "))
}

#[test]
fn a_conflict_after_an_unknown_outcome_is_unknown() -> Result<()> {
    for (first, want) in [
        ("timeout", "unknown=true unknown=true"),
        ("interrupt", "unknown=true unknown=false"),
        ("response", "402 409"),
    ] {
        let mut h = Harness::new(|module| {
            module.edition(3).service("bank").workflow("t/pay", pay);
        });
        let call = h.invoke("t/pay", "k", ())?.calls.remove(0);
        let mut outcome = match first {
            "timeout" => h.fail(call, "timed out")?,
            "interrupt" => h.invoke("t/pay#interrupt", "k", ())?,
            _ => h.respond(call, 402, ())?,
        };
        if let Some(retry) = outcome.calls.pop() {
            h.respond(retry, 409, ())?;
        }
        assert_eq!(h.workflow("t/pay", "k")?.result::<String>()?, want);
    }
    Ok(())
}
