use weir::testing::Harness;
use weir::{MapState, Module, Result, ValueState};

static TEXT: ValueState<String> = ValueState::new("total");
static EUROS: ValueState<i64> = ValueState::new("total");
static CENTS: ValueState<i64> = ValueState::new("cents");
static RULES: MapState<String, i64> = MapState::broadcast("rules");

fn bill(module: &mut Module) {
    module
        .read_handler("t/bill#get", |ctx| ctx.reply(CENTS.get(ctx)?.unwrap_or(0)))
        .migrate(&CENTS, &EUROS, |euros| Ok(euros * 100))
        .migrate(&EUROS, &TEXT, |text| Ok(text.parse()?))
        .state(&CENTS);
}

#[test]
fn a_chain_of_migrations_converts_a_value_or_keeps_it() -> Result<()> {
    let mut h = Harness::new(bill);
    for key in ["3", "many"] {
        h.with_state("t/bill", key, |ctx| TEXT.set(ctx, key))?;
    }
    assert_eq!(h.invoke("t/bill#get", "3", "")?.reply::<i64>()?, 300);
    h.migrate("t/bill", "3")?;
    let error = h.migrate("t/bill", "many").unwrap_err().to_string();
    assert!(error.starts_with("migration of state \"total\""), "{error}");
    let mut stored =
        |key| h.with_state("t/bill", key, |c| Ok((TEXT.get(c)?, EUROS.get(c)?, CENTS.get(c)?)));
    assert_eq!(stored("3")?, (None, None, Some(300)));
    assert_eq!(stored("many")?, (Some("many".into()), None, None));
    Ok(())
}

#[test]
fn a_key_with_two_forms_keeps_both_until_the_state_is_cleared() -> Result<()> {
    let mut h = Harness::new(bill);
    let stored = |c: &weir::Context| Ok((TEXT.get(c)?, EUROS.get(c)?, CENTS.get(c)?));
    h.with_state("t/bill", "k", |ctx| TEXT.set(ctx, "9").and(CENTS.set(ctx, &100)))?;
    let logs = h.invoke("t/bill#get", "k", "")?.logs;
    h.migrate("t/bill", "k")?;
    assert!(logs.len() == 1 && logs[0].contains("not migrated, because \"cents\""), "{logs:?}");
    assert_eq!(h.with_state("t/bill", "k", stored)?, (Some("9".into()), None, Some(100)));
    h.with_state("t/bill", "k", |ctx| CENTS.clear(ctx))?;
    assert_eq!(h.with_state("t/bill", "k", stored)?, (None, None, None));
    Ok(())
}

#[test]
#[should_panic(expected = "without forks or cycles")]
fn a_cycle_of_migrations_is_refused() {
    Module::default()
        .function("t/f", |_, ()| Ok(()))
        .migrate(&CENTS, &EUROS, Ok)
        .migrate(&EUROS, &CENTS, Ok);
}

#[test]
fn a_broadcast_change_reaches_all_functions_after_it_succeeds() -> Result<()> {
    fn set(ctx: &weir::Context, n: i64) -> Result<()> {
        if n == 0 {
            RULES.clear(ctx)?
        } else {
            RULES.insert(ctx, "limit", &n)?
        }
        if n < 0 {
            Err("negative".into())
        } else {
            ctx.reply(RULES.get(ctx, "limit")?.unwrap_or(0))
        }
    }
    let mut h = Harness::new(|module| {
        module.function("t/a", set).state(&RULES);
        module.function("t/b", set).state(&RULES);
    });
    assert_eq!(h.invoke("t/a", "x", 5)?.reply::<i64>()?, 0);
    assert!(h.invoke("t/a", "y", -1).is_err());
    assert_eq!(h.invoke("t/b", "z", 0)?.reply::<i64>()?, 5);
    assert_eq!(h.invoke("t/a", "x", 1)?.reply::<i64>()?, 0);
    Ok(())
}
