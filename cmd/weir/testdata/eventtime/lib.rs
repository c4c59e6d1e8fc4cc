use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weir::{Collector, Context, Module, Result, Window, Windows};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn unix(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

fn emit(ctx: &Context, line: String) -> Result<()> {
    ctx.egress("out").put("k", line)
}

fn parse(ctx: &Context, item: String, out: Collector) -> Result<()> {
    let (key, at) = item.split_once(' ').ok_or("no time")?;
    let time = UNIX_EPOCH + ms(at.parse()?);
    if key == "mark" {
        return out.emit_watermark(time);
    }
    ctx.set_event_time(time)?;
    out.collect(ctx.config("prefix")? + key, at)
}

fn fire(ctx: &Context, w: Window, sum: i64) -> Result<()> {
    ctx.send("test/alarm", ctx.key(), sum)?;
    emit(ctx, format!("sum {} {}-{} {sum}", ctx.key_str()?, unix(w.start), unix(w.end)))
}

fn alarm(ctx: &Context, n: i64) -> Result<()> {
    for token in ["replaced", "replaced", "canceled"] {
        ctx.at(ctx.event_time() + ms(5)).token(token).send("test/alarm#ring", ctx.key(), n)?;
    }
    ctx.cancel("canceled")
}

fn ring(ctx: &Context, n: i64) -> Result<()> {
    ctx.send("test/all", "all", n)?;
    let watermark = ctx.watermark()?.map_or(-1, unix);
    emit(ctx, format!("ring {} {watermark} {}", unix(ctx.event_time()), ctx.input_ended()?))
}

fn register(module: &mut Module) {
    module
        .config("prefix")
        .map_step("test/lower", |s: String| Ok(s.to_lowercase()))
        .flat_map_step("test/split", |s: String| Ok(Vec::from_iter(s.split(',').map(String::from))))
        .filter_step("test/filter", |s: String| s != "skip")
        .step("test/parse", parse);
    module
        .full_window("test/all", Windows::tumbling(ms(100)), |ctx, w, all: Vec<i64>| {
            emit(ctx, format!("all {} {}", unix(w.end), all.len()))
        })
        .event_time_after("test/alarm");
    let add = |_: &Context, sum, n: i64| Ok(sum + n);
    module
        .window("test/sum", Windows::session(ms(10)), add, |a, b| a + b, fire)
        .on_late(|ctx, n: i64| emit(ctx, format!("late {n} {}", ctx.is_late()?)));
    module.function("test/alarm", alarm).event_time_after("test/sum");
    module.internal_handler("test/alarm#ring", ring);
}

weir::export!(register);
