mod work;

use weir::{Context, Module, Result};

fn run(ctx: &Context, seed: i64) -> Result<()> {
    ctx.reply(work::run(seed))
}

pub fn register(module: &mut Module) {
    module.function("test/libraries", run);
}

weir::export!(register);
