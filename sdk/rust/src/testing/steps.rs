//! Chains of steps in the harness.

use super::ordered::{Order, Origin};
use super::{Delivery, Harness, Input, Outcome, Output, ops};
use crate::{Context, Result, context::Message, wire};
use std::collections::VecDeque;

impl Harness {
    /// Passes a record through steps, and delivers their outputs to the targets by key. A watermark
    /// that a step emits takes effect afterwards. If a step fails, the record has no effects.
    pub fn run_steps(
        &mut self,
        steps: &[&str],
        targets: &[&str],
        key: impl AsRef<[u8]>,
        record: Input,
    ) -> Result<Outcome> {
        self.run_chain(steps, targets, key.as_ref(), record, Outcome::default())
    }

    pub(super) fn run_chain(
        &mut self,
        steps: &[&str],
        targets: &[&str],
        key: &[u8],
        record: Input,
        mut outcome: Outcome,
    ) -> Result<Outcome> {
        let (mut queue, mut watermark) = (VecDeque::new(), self.events.target);
        let order = Order::of(record.origin().unwrap_or(Origin::Record(Vec::new(), 0, 0)));
        let mut elements = vec![(key.to_vec(), self.events.input.unwrap_or(self.now), record)];
        for &step in steps {
            if !self.find(step).is_some_and(|function| function.step) {
                return Err(format!("{step} is not registered as a step").into());
            }
            for (key, mut time, input) in std::mem::take(&mut elements) {
                self.invocations += 1;
                let message = Message {
                    time,
                    seed: self.invocations,
                    payload: input.payload(),
                    ..Message::default()
                };
                let from = (step.to_owned(), key);
                let call =
                    |ctx: &Context| (ctx.function.handler)(ctx).map(|()| ctx.output.take().bytes);
                for op in
                    ops::decode(&self.transact(&from, Some(message), &mut outcome.logs, call)?)
                {
                    self.project.job.check(op.kind, &op.output.target)?;
                    match op.kind {
                        wire::SEND if op.output.target.is_empty() => {
                            elements.push((op.output.key, time, op.output.content.inherit(&input)))
                        }
                        wire::SEND => {
                            let sent = Delivery::sent(&from, op.output, time);
                            queue.push_back(self.in_turn(sent, op.kind, &order));
                        }
                        wire::EGRESS => outcome.records.push(op.output),
                        wire::STAMP => time = op.delay,
                        wire::PUNCTUATE => watermark = watermark.max(Some(op.delay)),
                        _ => return Err("a step cannot reply, set timers or call services".into()),
                    }
                }
            }
        }
        for (key, time, content) in elements {
            queue.extend(targets.iter().map(|&target| Delivery {
                to: (target.to_owned(), key.clone()),
                time,
                input: content.clone(),
                order: order.clone(),
                ..Delivery::default()
            }));
            outcome.collected.push(Output {
                target: String::new(),
                key,
                topic: String::new(),
                content,
            });
        }
        self.events.target = watermark;
        self.resume(queue, self.now, outcome)
    }
}
