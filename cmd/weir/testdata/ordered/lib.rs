use std::time::{Duration, SystemTime, UNIX_EPOCH};
use weir::{Collector, Context, Module, Result};

fn time(millis: &str) -> Result<SystemTime> {
    Ok(UNIX_EPOCH + Duration::from_millis(millis.parse()?))
}

fn unix(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

fn parse(ctx: &Context, item: String, out: Collector) -> Result<()> {
    let (at, rest) = item.split_once(' ').ok_or("no time")?;
    ctx.set_event_time(time(at)?)?;
    match rest.split_once(' ') {
        None => out.emit_watermark(time(at)?),
        Some(("record", text)) => out.collect("k", text),
        Some((sender, text)) => ctx.send("test/relay", sender, text),
    }
}

fn relay(ctx: &Context, message: String) -> Result<()> {
    let (handler, text) = message.split_once(' ').ok_or("no handler")?;
    ctx.send(&format!("test/{handler}"), "k", text)
}

fn obey(ctx: &Context, text: String) -> Result<()> {
    let watermark = ctx.watermark()?.map_or(-1, unix);
    let line = match ctx.in_order() {
        true => format!("{text} {}/{watermark}", unix(ctx.event_time())),
        false if text == "echo" => format!("{text} at once {watermark}"),
        false => format!("{text} at once"),
    };
    ctx.egress("out").put("k", line)?;
    match Vec::from_iter(text.split(':'))[..] {
        ["timer", at, token] => {
            ctx.at(time(at)?).token(token).send("test/item#low", ctx.key(), format!("ring-{token}"))
        }
        ["cancel", token] => ctx.cancel(token),
        ["self"] => ctx.send("test/item#low", ctx.key(), "echo"),
        ["next"] => ctx.send("test/next", "all", "passed"),
        _ => Ok(()),
    }
}

fn register(module: &mut Module) {
    module
        .flat_map_step("test/split", |s: String| Ok(Vec::from_iter(s.split(',').map(String::from))))
        .step("test/parse", parse);
    module.function("test/relay", relay);
    for name in ["test/item#high", "test/item#middle", "test/item#low"] {
        module.function(name, obey);
    }
    module.function("test/item", obey).ordered(&["high", "middle"]);
    module.function("test/next", obey).ordered(&[]).accept_late();
}

weir::export!(register);
