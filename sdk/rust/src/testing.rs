//! Runs functions in `cargo test`, without WASM or a server.
//!
//! The harness keeps state in memory, delivers messages, and has a clock that the test advances.
//! It does not retry failures, or enforce the limits on fuel, memory and total state size.

mod http;
mod ops;
mod store;

pub use http::ServiceCall;
pub use ops::{Input, Output};

use crate::context::{Message, system_time};
use crate::{Context, Decode, Encode, Error, Module, Result, wire};
use ops::Op;
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, SystemTime};
use store::{Store, Transaction};

/// Stops functions that send messages to each other forever.
const MAX_DELIVERIES: usize = 1_000_000;
/// 2026-01-01T00:00:00Z.
const START_MILLIS: i64 = 1_767_225_600_000;

/// A function type and a key.
type Address = (String, Vec<u8>);

/// A module with its state, timers and clock.
pub struct Harness {
    module: Module,
    now: i64,
    invocations: u64,
    stores: HashMap<Address, Store>,
    /// Ordered by due time, and then by creation.
    timers: VecDeque<Timer>,
    http: http::Http,
}

struct Delivery {
    from: Address,
    to: Address,
    time: i64,
    input: Input,
}

struct Timer {
    due: i64,
    token: String,
    delivery: Delivery,
}

/// What an invocation produced, together with all invocations that it caused.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The egress records, in order.
    pub records: Vec<Output>,
    /// The messages to functions that are not in this module.
    pub sent: Vec<Output>,
    /// The log lines.
    pub logs: Vec<String>,
    /// The calls to services, in order.
    pub calls: Vec<ServiceCall>,
    /// The responses to held requests, in order.
    pub completed: Vec<Output>,
    reply: Option<Output>,
}

impl Outcome {
    /// Decodes the reply of the invoked function.
    pub fn reply<T: Decode>(&self) -> Result<T> {
        self.reply.as_ref().ok_or("the function did not reply")?.decode()
    }
}

impl Harness {
    /// Registers a module's functions. They start without state.
    pub fn new(register: impl FnOnce(&mut Module)) -> Self {
        let mut module = Module::default();
        register(&mut module);
        Self {
            module,
            now: START_MILLIS,
            invocations: 0,
            stores: HashMap::new(),
            timers: VecDeque::new(),
            http: http::Http::default(),
        }
    }

    /// Returns the time that functions see.
    pub fn now(&self) -> SystemTime {
        system_time(self.now)
    }

    /// Invokes a function, and then delivers the messages that it causes. An invocation that fails
    /// is rolled back; the others still run, and the first error is returned.
    ///
    /// The function may include a handler and a query, as in `shop/order#get?full=1`.
    pub fn invoke(
        &mut self,
        function: &str,
        key: impl AsRef<[u8]>,
        value: impl Encode,
    ) -> Result<Outcome> {
        self.deliver(function, key, Input::new(value)?)
    }

    /// Like [`invoke`](Self::invoke), for a tombstone or a record with headers.
    pub fn deliver(
        &mut self,
        function: &str,
        key: impl AsRef<[u8]>,
        input: Input,
    ) -> Result<Outcome> {
        let to = (function.to_owned(), key.as_ref().to_vec());
        self.run(
            [Delivery { from: Address::default(), to, time: self.now, input }].into(),
            self.now,
        )
    }

    /// Advances the clock, which fires timers and expires state.
    pub fn advance(&mut self, duration: Duration) -> Result<Outcome> {
        self.run(VecDeque::new(), self.now + i64::try_from(duration.as_millis())?)
    }

    /// Reads or writes the state of an address: `h.with_state("a/b", "ann", |ctx| COUNT.get(ctx))`.
    /// It does not renew idle TTLs.
    pub fn with_state<T>(
        &mut self,
        function: &str,
        key: impl AsRef<[u8]>,
        access: impl FnOnce(&Context) -> Result<T>,
    ) -> Result<T> {
        let address = (function.to_owned(), key.as_ref().to_vec());
        self.transact(&address, None, &mut Vec::new(), access)
    }

    fn run(&mut self, mut queue: VecDeque<Delivery>, until: i64) -> Result<Outcome> {
        let (mut outcome, mut result) = (Outcome::default(), Ok(()));
        for _ in 0..MAX_DELIVERIES {
            let Some(delivery) = queue.pop_front().or_else(|| self.next_timer(until)) else {
                self.now = until;
                return result.map(|()| outcome);
            };
            result = result.and(self.step(delivery, &mut queue, &mut outcome));
        }
        Err(Error::new(format_args!(
            "the functions are still sending after {MAX_DELIVERIES} messages"
        )))
    }

    fn next_timer(&mut self, until: i64) -> Option<Delivery> {
        self.now = self.timers.front().filter(|timer| timer.due <= until)?.due;
        self.timers.pop_front().map(|timer| timer.delivery)
    }

    fn step(
        &mut self,
        mut delivery: Delivery,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) -> Result<()> {
        let read_only = self.route(&mut delivery)?;
        let Delivery { from, to, time, input } = delivery;
        let is_request = from.0.is_empty();
        if !is_request && self.module.functions.iter().all(|f| f.name != to.0) {
            outcome.sent.push(Output {
                target: to.0,
                key: to.1,
                topic: String::new(),
                content: input,
            });
            return Ok(());
        }
        self.invocations += 1;
        let (seed, payload) = (self.invocations, input.payload());
        let message =
            Message { time, seed, payload, sender_type: from.0.as_bytes(), sender_key: &from.1 };
        let call = |ctx: &Context| (ctx.function.handler)(ctx).map(|()| ctx.output.take().bytes);
        let before = read_only.then(|| self.stores.get(&to).cloned().unwrap_or_default());
        let ops = self.transact(&to, Some(message), &mut outcome.logs, call)?;
        if let Some(before) = before {
            let changed = self.stores.insert(to.clone(), before).is_some_and(|after| after.written);
            http::check_read_only(&ops, changed)?;
        }
        for Op { kind, delay, output } in ops::decode(&ops) {
            if matches!(kind, wire::LATER | wire::CANCEL) && !output.topic.is_empty() {
                self.timers
                    .retain(|timer| timer.token != output.topic || timer.delivery.from != to);
            }
            let send = |o: Output| Delivery {
                from: to.clone(),
                to: (o.target, o.key),
                time,
                input: o.content,
            };
            match kind {
                wire::EGRESS => outcome.records.push(output),
                wire::REPLY | wire::RESPOND if is_request => outcome.reply = Some(output),
                wire::HOLD if is_request => self.http.hold(&to, output),
                wire::COMPLETE => outcome.completed.extend(self.http.complete(&to, output)),
                wire::REQUEST => outcome.calls.push(http::call(&to, output)),
                wire::SEND => queue.push_back(send(output)),
                wire::LATER => {
                    let (due, token) = (self.now + delay, output.topic.clone());
                    let index = self.timers.partition_point(|timer| timer.due <= due);
                    self.timers.insert(index, Timer { due, token, delivery: send(output) });
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Runs code on a copy of an address's state, and keeps the copy if the code succeeds.
    fn transact<T>(
        &mut self,
        address: &Address,
        message: Option<Message>,
        logs: &mut Vec<String>,
        code: impl FnOnce(&Context) -> Result<T>,
    ) -> Result<T> {
        let function = self.module.functions.iter().find(|f| f.name == address.0);
        let function = function.ok_or_else(|| format!("{} is not registered", address.0))?;
        let mut transaction =
            Transaction::begin(function, self.stores.get(address), self.now, message.is_some());
        transaction.config = Some(&self.http.config);
        let values = transaction.values();
        let mut ctx = Context::new(function, &transaction, self.now);
        (ctx.key, ctx.message) = (&address.1, message.unwrap_or_default());
        ctx.slots.get_mut().resize_with(values.len(), Default::default);
        for (slot, value) in ctx.slots.get_mut().iter_mut().zip(&values) {
            slot.reset(value.as_deref());
        }
        let result = code(&ctx)?;
        logs.extend(transaction.logs.take());
        self.stores.insert(address.clone(), transaction.commit(ctx.slots.get_mut()));
        Ok(result)
    }
}
