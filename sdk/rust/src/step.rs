//! Stateless steps, which run on a record before it is keyed.

use crate::{Context, Decode, Encode, Module, Result, effects::Op, event_time::event_millis, wire};
use std::time::SystemTime;

/// Takes the output of a step.
#[derive(Clone, Copy)]
pub struct Collector<'c, 'a>(&'c Context<'a>);

impl Collector<'_, '_> {
    /// Passes a value to the next step or, from the last step, to the ingress's targets.
    pub fn collect(self, key: impl AsRef<[u8]>, value: impl Encode) -> Result<()> {
        self.0.send("", key, value)
    }

    /// Declares that the record's partition has no more records up to and including `time`. It has
    /// an effect only if the ingress's watermark strategy is punctuated.
    pub fn emit_watermark(self, time: SystemTime) -> Result<()> {
        Op { kind: wire::PUNCTUATE, delay: event_millis(time)?, ..Op::default() }.emit(self.0, ())
    }
}

impl Module {
    /// Registers a step, which module.yaml can list under the steps of an ingress. It may also send
    /// messages and write to egresses. If it fails, the original record has no effects and becomes
    /// a dead letter.
    #[track_caller]
    pub fn step<T: Decode>(
        &mut self,
        name: &str,
        step: impl Fn(&Context, T, Collector) -> Result<()> + 'static,
    ) -> &mut Self {
        self.function(name, move |ctx, value| step(ctx, value, Collector(ctx))).step = true;
        self
    }

    /// Registers a step that replaces each value and keeps its key.
    #[track_caller]
    pub fn map_step<T: Decode, U: Encode>(
        &mut self,
        name: &str,
        map: impl Fn(T) -> Result<U> + 'static,
    ) -> &mut Self {
        self.step(name, move |ctx, value, out| out.collect(ctx.key(), map(value)?))
    }

    /// Registers a step that replaces each value with any number of values of the same key.
    #[track_caller]
    pub fn flat_map_step<T: Decode, I: IntoIterator<Item: Encode>>(
        &mut self,
        name: &str,
        map: impl Fn(T) -> Result<I> + 'static,
    ) -> &mut Self {
        self.step(name, move |ctx, value, out| {
            map(value)?.into_iter().try_for_each(|item| out.collect(ctx.key(), item))
        })
    }

    /// Registers a step that passes a value on unchanged if `keep` returns true.
    #[track_caller]
    pub fn filter_step<T: Decode>(
        &mut self,
        name: &str,
        keep: impl Fn(T) -> bool + 'static,
    ) -> &mut Self {
        self.step(name, move |ctx, value, out| {
            if keep(value) { out.collect(ctx.key(), ctx.payload().bytes()) } else { Ok(()) }
        })
    }
}
