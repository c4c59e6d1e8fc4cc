//! Runs functions in `cargo test`, without WASM or a server.
//!
//! The harness keeps state in memory, delivers messages, and has a clock that the test advances.
//! It does not retry failures, or enforce the limits on fuel, memory and total state size.

mod calendar;
mod chain;
mod event_time;
mod follow;
mod http;
mod journal;
mod machine;
mod ops;
mod ordered;
mod project;
mod steps;
mod store;
mod windows;
mod workflows;

pub use http::ServiceCall;
pub use ops::{Input, Output};
pub use workflows::{RunStatus, WorkflowRun};

use crate::context::{Message, system_time};
use crate::{Context, Decode, Encode, Error, Function, Module, Result, Timing, wire};
use event_time::{Clock, EventClock};
use ops::Op;
use ordered::{Order, Origin};
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, SystemTime};
use store::{Store, Transaction};
use workflows::Role;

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
    broadcasts: Store,
    /// Ordered by due time, and then by creation.
    timers: VecDeque<Timer>,
    http: http::Http,
    events: EventClock,
    windows: HashMap<Address, windows::KeyWindows>,
    chains: chain::Chains,
    project: project::Project,
    runs: HashMap<Address, machine::Machine>,
}

#[derive(Default)]
struct Delivery {
    from: Address,
    to: Address,
    time: i64,
    input: Input,
    /// Set on the timer of a window: its end, and why it fires. It has no timing when it expires.
    firing: Option<(i64, Option<Timing>)>,
    mark: Option<chain::Mark>,
    role: Role,
    order: Order,
}

impl Delivery {
    fn sent(from: &Address, output: Output, time: i64) -> Self {
        let (to, input) = ((output.target, output.key), output.content);
        Self { from: from.clone(), to, time, input, ..Self::default() }
    }

    fn caller(&self) -> Option<machine::Caller> {
        if let Role::Call(caller) = &self.role { Some(caller.clone()) } else { None }
    }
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
    /// The outputs of the last step of [`Harness::run_steps`].
    pub collected: Vec<Output>,
    /// The messages that a server keeps for a redrive: in edition 2, those that were late for a
    /// window without [`on_late`](Function::on_late).
    pub late_records: Vec<Output>,
    reply: Option<Output>,
    /// The workflow run whose result is the reply, or the run and the arrival of an update.
    requested: Option<(Address, Option<i64>)>,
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
            events: EventClock::new(&module),
            windows: HashMap::new(),
            chains: chain::Chains::default(),
            project: project::Project::default(),
            runs: HashMap::new(),
            module,
            now: START_MILLIS,
            invocations: 0,
            stores: HashMap::new(),
            broadcasts: Store::default(),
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

    /// Like [`invoke`](Self::invoke), for a tombstone or a record with headers. An input with a
    /// [`source`](Input::source) is a record, so an ordered function waits for the watermark.
    pub fn deliver(
        &mut self,
        function: &str,
        key: impl AsRef<[u8]>,
        input: Input,
    ) -> Result<Outcome> {
        let to = (function.to_owned(), key.as_ref().to_vec());
        let time = self.events.input.unwrap_or(self.now);
        let order = Order::of(input.origin().unwrap_or(Origin::Request));
        self.run([Delivery { to, time, input, order, ..Delivery::default() }].into(), self.now)
    }

    /// Advances the clock, which fires timers and [loaded](Self::load) schedules, and expires state.
    pub fn advance(&mut self, duration: Duration) -> Result<Outcome> {
        let until = self.now + i64::try_from(duration.as_millis())?;
        let outcome = self.run_schedules(until)?;
        self.resume(VecDeque::new(), until, outcome)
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

    /// Runs the migrations of one key, as `weir state migrate` does for all keys.
    pub fn migrate(&mut self, function: &str, key: impl AsRef<[u8]>) -> Result<()> {
        self.with_state(function, key, |ctx| match ctx.function.migrations.is_empty() {
            true => Err(format!("{function} has no migration").into()),
            false => {
                ctx.function.run_migrations(ctx)?;
                ctx.function.move_entries(ctx, usize::MAX)
            }
        })
    }

    fn find(&self, function: &str) -> Option<&Function> {
        self.module.functions.iter().find(|f| f.name == function)
    }

    fn run(&mut self, queue: VecDeque<Delivery>, until: i64) -> Result<Outcome> {
        self.resume(queue, until, Outcome::default())
    }

    fn resume(
        &mut self,
        mut queue: VecDeque<Delivery>,
        until: i64,
        mut outcome: Outcome,
    ) -> Result<Outcome> {
        let mut result = Ok(());
        for _ in 0..MAX_DELIVERIES {
            let next = queue.pop_front().or_else(|| self.events.next_timer());
            let Some(delivery) = next.or_else(|| self.next_timer(until)) else {
                self.now = until;
                return result.map(|()| outcome);
            };
            result = result.and(self.receive(delivery, &mut queue, &mut outcome));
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
        let copy = delivery.mark.is_some().then(|| delivery.copy());
        let read_only = self.route(&mut delivery)?;
        let caller = delivery.caller();
        let Delivery { from, to, time, mut input, mut mark, order, .. } = delivery;
        if self.find(&to.0).is_some_and(|function| function.step) {
            return Err(format!("{} is a step; use run_steps", to.0).into());
        }
        if let Some(watermark) = self.watermark_for(&to.0, &order) {
            input = input.extend(wire::TAG_WATERMARK, &[&watermark.to_le_bytes()]);
        }
        let is_request = from.0.is_empty();
        if !is_request && self.find(&to.0).is_none() {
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
        let job = self.project.job.clone();
        let call = |ctx: &Context| {
            let (bytes, ops) = follow::invoke(ctx, read_only)?;
            ops.iter().try_for_each(|op| job.check(op.kind, &op.output.target))?;
            Ok((bytes, ops))
        };
        let before = (read_only || mark.is_some())
            .then(|| (self.stores.get(&to).cloned().unwrap_or_default(), self.broadcasts.clone()));
        let (mut unseen, is_pass) = (Vec::new(), mark.as_ref().is_some_and(chain::Mark::is_pass));
        let logs = if is_pass { &mut unseen } else { &mut outcome.logs };
        let hidden = self.blank(mark.as_ref(), &to).then(|| self.stores.remove(&to)).flatten();
        let result = self.transact(&to, Some(message), logs, call);
        self.stores.extend(hidden.map(|store| (to.clone(), store)));
        let (bytes, ops) = match result {
            Err(_) if !self.reports(mark.as_ref()) => return Ok(()),
            result => result?,
        };
        queue.extend(copy.and_then(|copy| self.account(copy, &to, &ops)));
        if let Some((before, broadcasts)) = before {
            let (after, mut discards) = (&self.stores[&to], Ok(read_only));
            let written = after.written;
            if let Some(mark) = mark.as_mut().filter(|_| !read_only) {
                let wrote = after.differs(&before) || self.broadcasts.differs(&broadcasts);
                discards = self.decide(mark, &to, &ops, written && wrote);
            }
            if !matches!(discards, Ok(false)) {
                self.broadcasts = broadcasts;
                self.stores.insert(to.clone(), before);
            }
            if let Err(error) = discards {
                return if self.reports(mark.as_ref()) { Err(error) } else { Ok(()) };
            }
            if read_only {
                http::check_read_only(&bytes, written)?;
            }
        }
        let role = caller.map_or(Role::Message, Role::Call);
        self.apply(
            Delivery { from, to, time, mark, role, order, ..Delivery::default() },
            ops,
            queue,
            outcome,
        );
        Ok(())
    }

    /// Carries out the ops of the invocation for a delivery.
    fn apply(
        &mut self,
        cause: Delivery,
        ops: Vec<Op>,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) {
        let (mut caller, is_request) = (cause.caller(), cause.from.0.is_empty());
        let Delivery { to, mut time, mark, order, .. } = cause;
        for mut op in ops {
            let mark = match mark.as_ref().map(|mark| self.follow(mark, &mut op, &to.0)) {
                Some(None) => continue,
                next => next.flatten(),
            };
            let Op { kind, delay, output } = op;
            let sent = |o, time| Delivery {
                mark: mark.clone(),
                ..self.in_turn(Delivery::sent(&to, o, time), kind, &order)
            };
            let timer = |due, time, o: Output| Timer {
                due,
                token: o.topic.clone(),
                delivery: sent(o, time),
            };
            match kind {
                wire::EGRESS => outcome.records.push(output),
                wire::REPLY | wire::RESPOND if is_request => outcome.reply = Some(output),
                wire::REPLY | wire::RESPOND => {
                    queue.extend(caller.take().map(|c| workflows::answer_with(c, &output)))
                }
                wire::HOLD if is_request || caller.is_some() => {
                    self.http.hold(&to, output, caller.take())
                }
                wire::COMPLETE => self.http.complete(&to, &output, queue, outcome),
                wire::REQUEST => self.http.request(
                    http::call(&to, output).caused_by(
                        mark,
                        time,
                        self.order_of_results(&to, &order),
                    ),
                    self.now,
                    queue,
                    outcome,
                ),
                wire::SEND => queue.push_back(sent(output, time)),
                wire::LATER => {
                    self.schedule(Clock::Processing, timer(self.now + delay, time, output))
                }
                wire::AT => self.schedule(Clock::Event, timer(delay, delay, output)),
                wire::CANCEL => self.cancel(&to, &output.topic),
                wire::STAMP => time = delay,
                _ => {}
            }
        }
        queue.extend(caller.map(|c| workflows::answer(c, Input::default().to_record(204))));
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
        let _edition = self.module.edition.enter();
        let invoked = message.is_some();
        let mut transaction = Transaction::begin(
            function,
            self.stores.get(address),
            &self.broadcasts,
            self.now,
            invoked,
        );
        transaction.config = Some(&self.http.config);
        let values = transaction.values();
        let mut ctx = Context::new(function, &transaction, self.now);
        (ctx.key, ctx.message) = (&address.1, message.unwrap_or_default());
        ctx.slots.get_mut().resize_with(values.len(), Default::default);
        for (slot, value) in ctx.slots.get_mut().iter_mut().zip(&values) {
            slot.reset(value.as_deref());
        }
        if invoked {
            function.run_migrations(&ctx)?;
            // These writes do not count against a read-only handler.
            ctx.slots.get_mut().iter_mut().for_each(|slot| _ = slot.commit());
        }
        let result = code(&ctx);
        crate::json::log_warning(&ctx);
        let result = result?;
        self.broadcasts = transaction.broadcasts.take();
        logs.extend(transaction.logs.take());
        self.stores.insert(address.clone(), transaction.commit(ctx.slots.get_mut()));
        Ok(result)
    }
}
