//! One execution of a workflow's code, which turns the events of a journal into commands.

use super::record::{self, Record};
use super::{Workflow, partial};
use crate::edition::Edition;
use crate::{Address, Context, Encode, Error, Level, Payload, Result, effects::Op, wire};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{self, Poll, Wake, Waker};
use std::{collections::BTreeMap, fmt::Display, hash::Hasher, panic::Location, pin::Pin, rc::Rc};

/// A workflow's code. It ends the run itself if it succeeds.
pub type Body = Pin<Box<dyn Future<Output = Result<()>>>>;
pub type Program = Box<dyn Fn(Workflow, &Payload) -> Body>;
pub type Settings = BTreeMap<String, Option<Vec<u8>>>;

/// The setting in which a run records its edition, unless that is 1.
const EDITION_SETTING: &str = ":edition";

/// Stops a future that wakes itself forever.
const MAX_POLLS: usize = 100_000;

/// What a run shares with its code.
#[derive(Default)]
pub struct Shared {
    pub key: Vec<u8>,
    /// Those of the message that started the run.
    pub extensions: Vec<u8>,
    seed: u128,
    pub state: RefCell<State>,
    /// Set while the body of a shield is polled.
    pub in_shield: Cell<bool>,
    /// Set only while `Run::turn` polls the code, which outlives every context.
    context: Cell<Option<*const Context<'static>>>,
}

#[derive(Default)]
pub struct State {
    pub now: i64,
    pub cancelled: bool,
    /// A step has failed because of the cancellation.
    pub delivered: bool,
    /// The code has checked for the cancellation, in this turn or one that led to it.
    sparing: bool,
    pub shields: usize,
    /// The steps whose futures exist.
    pub open: BTreeMap<usize, Slot>,
    /// The commands of the current turn. Those that destructors add after an eviction go nowhere.
    pub commands: Vec<u8>,
    replaying: bool,
    steps: usize,
    arrivals: usize,
    draws: u64,
    settings: Settings,
    ending: Option<Record>,
}

#[derive(Default)]
pub struct Slot {
    pub result: Option<Record>,
    /// The position of the result among those of the run, or 0.
    pub arrival: usize,
    pub waker: Option<Waker>,
    /// Its branch has checked for the cancellation.
    pub spared: bool,
}

impl State {
    /// Prepares for the result of a step.
    pub fn expect(&mut self, step: usize) {
        self.open.insert(step, Slot { spared: self.sparing, ..Slot::default() });
    }
}

fn command(op: Op, value: &dyn Encode) -> Result<Record> {
    let mut record = Record {
        flags: op.flags,
        time: op.delay,
        name: op.target.into(),
        key: op.key.into(),
        aux: op.topic.into(),
        extensions: op.extensions.into(),
        ..Record::new(op.kind)
    };
    if let name @ [_, ..] = value.value_type().as_bytes() {
        wire::push_extension(&mut record.extensions, record::TAG_TYPE, &[name]);
    }
    value.encode(&mut record.value).map(|()| record)
}

impl Shared {
    /// Makes a step, and returns its number.
    pub fn issue(&self, op: Op, value: &dyn Encode) -> Result<usize> {
        let command = command(op, value)?;
        if partial::CANCELLED.take() {
            self.notice();
        }
        let state = &mut *self.state.borrow_mut();
        state.steps += 1;
        Record { step: state.steps, ..command }.write(&mut state.commands);
        Ok(state.steps)
    }

    /// Spares the current branch from a cancellation that it has learned of.
    pub fn notice(&self) {
        let state = &mut *self.state.borrow_mut();
        if state.cancelled && !self.in_shield.get() && !std::mem::replace(&mut state.sparing, true)
        {
            Record::new(record::NOTICE).write(&mut state.commands);
        }
    }

    /// Sets the command that ends the run after this turn.
    pub fn end(&self, op: Op, value: &dyn Encode) -> Result<()> {
        let command = command(op, value)?;
        self.state.borrow_mut().ending.get_or_insert(command);
        Ok(())
    }

    #[allow(deprecated, reason = "live journals need SipHash-2-4; DefaultHasher may change")]
    pub fn random(&self) -> u64 {
        let state = &mut *self.state.borrow_mut();
        let mut hasher =
            std::hash::SipHasher::new_with_keys(self.seed as u64, (self.seed >> 64) as u64);
        state.draws += 1;
        hasher.write(&state.draws.to_le_bytes());
        hasher.finish()
    }

    pub fn setting(&self, name: &str) -> Result<String> {
        let recorded = |ctx: &Context| {
            let state = &mut *self.state.borrow_mut();
            if !state.settings.contains_key(name) {
                let found = ctx.host.get(wire::CONFIG_MAP, name.as_bytes())?;
                let flags = if found.is_none() { record::FAILED } else { 0 };
                let value = found.clone().unwrap_or_default();
                Record { flags, name: name.into(), value, ..Record::new(record::SETTING) }
                    .write(&mut state.commands);
                state.settings.insert(name.into(), found);
            }
            Ok(state.settings[name].clone())
        };
        self.with_context(|ctx| ctx.config_from(name, || recorded(ctx)))
            .ok_or("the run is not active")?
    }

    pub fn log(&self, level: Level, at: &Location, line: &dyn Display) {
        if !self.state.borrow().replaying {
            self.with_context(|ctx| {
                let address = Address { function: ctx.function(), key: ctx.key };
                ctx.host.log(level, address, at, &line.to_string());
            });
        }
    }

    #[track_caller]
    pub fn warn(&self, line: &str) {
        self.log(Level::Warn, Location::caller(), &line);
    }

    fn with_context<T>(&self, access: impl FnOnce(&Context) -> T) -> Option<T> {
        // SAFETY: the pointer is set only while a Loan borrows the context, and `access` cannot
        // keep a reference, because it must accept any lifetime.
        self.context.get().map(|ctx| access(unsafe { &*ctx }))
    }
}

/// Postpones a run's cancellation until it is dropped.
pub struct Shield<'a> {
    run: &'a Shared,
    pub finished: bool,
}

impl<'a> Shield<'a> {
    pub fn new(run: &'a Shared) -> Self {
        if partial::CANCELLED.take() {
            run.notice();
        }
        let shield = Self { run, finished: false };
        shield.count(1);
        shield
    }

    fn count(&self, change: isize) {
        let state = &mut *self.run.state.borrow_mut();
        state.shields = state.shields.saturating_add_signed(change);
        Record { status: (state.shields > 0).into(), ..Record::new(record::SHIELD) }
            .write(&mut state.commands);
    }
}

impl Drop for Shield<'_> {
    fn drop(&mut self) {
        self.count(-1);
        if !self.finished {
            self.run
                .warn("a shield was dropped before it finished; use join instead of race or all");
        }
    }
}

/// Lends a context to a run until it is dropped.
struct Loan<'a>(&'a Shared);

impl<'a> Loan<'a> {
    fn new(shared: &'a Shared, ctx: &'a Context) -> Self {
        shared.context.set(Some(std::ptr::from_ref(ctx).cast()));
        partial::LOST.set(false);
        partial::CANCELLED.set(false);
        Self(shared)
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        if partial::LOST.take() {
            self.0.warn("a join or all was dropped after it took a signal; to keep the signal, pin the future and race it as &mut");
        }
        self.0.context.set(None);
    }
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

/// A run that waits for its next event. After an error, it must be discarded.
#[derive(Default)]
pub struct Run {
    shared: Rc<Shared>,
    body: Option<Body>,
    woken: Arc<Woken>,
    edition: Edition,
    /// An estimate of its memory: the future, and all values that it has received.
    pub bytes: usize,
}

impl Run {
    /// Delivers an event, appends the commands that follow, and reports whether the run has ended.
    pub fn turn(
        &mut self,
        ctx: &Context,
        program: &Program,
        event: Record,
        out: &mut Vec<u8>,
    ) -> Result<bool> {
        self.bytes += event.value.len() + event.extensions.len();
        if event.kind == record::SETTING {
            let value = (event.flags & record::FAILED == 0).then_some(event.value);
            self.shared.state.borrow_mut().settings.insert(event.name, value);
            return Ok(false);
        }
        if event.kind == record::START {
            self.edition = self.pin_edition(&event);
        }
        let _edition = self.edition.enter();
        if event.kind == record::START {
            self.start(ctx, program, &event)?;
        }
        if let Some(waker) = self.deliver(event) {
            waker.wake();
        }
        let failure = self.poll(ctx).err().map(failure).transpose()?;
        let state = &mut *self.shared.state.borrow_mut();
        out.append(&mut state.commands);
        let ending = failure.or(state.ending.take()).inspect(|command| command.write(out));
        Record::new(record::YIELD).write(out);
        Ok(ending.is_some())
    }

    /// A run keeps the edition that it started in, because another one could change its steps.
    fn pin_edition(&self, start: &Record) -> Edition {
        let state = &mut *self.shared.state.borrow_mut();
        if start.flags & record::REPLAYED != 0 {
            let recorded = state.settings.remove(EDITION_SETTING).flatten().unwrap_or_default();
            return Edition(String::from_utf8_lossy(&recorded).parse().unwrap_or(1));
        }
        let edition = Edition::current();
        if edition.0 > 1 {
            let (name, value) = (EDITION_SETTING.into(), edition.0.to_string().into());
            Record { name, value, ..Record::new(record::SETTING) }.write(&mut state.commands);
        }
        edition
    }

    fn start(&mut self, ctx: &Context, program: &Program, event: &Record) -> Result<()> {
        self.shared = Rc::new(Shared {
            key: ctx.key.into(),
            extensions: event.extensions.clone(),
            seed: u128::from_le_bytes(*event.key.first_chunk().ok_or("the run has no seed")?),
            state: self.shared.state.take().into(),
            in_shield: Cell::default(),
            context: Cell::default(),
        });
        let body = self.body.insert(program(Workflow(self.shared.clone()), &event.payload()));
        self.bytes += size_of_val(&**body);
        Ok(())
    }

    fn deliver(&self, event: Record) -> Option<Waker> {
        let state = &mut *self.shared.state.borrow_mut();
        state.now = event.time;
        state.replaying = event.flags & record::REPLAYED != 0;
        state.cancelled |= event.kind == record::CANCEL;
        state.sparing = state.open.get(&event.step).is_some_and(|slot| slot.spared);
        let slot = state.open.get_mut(&event.step).filter(|_| event.kind == record::RESULT)?;
        state.delivered |= state.cancelled && event.flags & record::CANCELLED != 0;
        state.arrivals += 1;
        (slot.result, slot.arrival) = (Some(event), state.arrivals);
        slot.waker.take()
    }

    /// Polls the code until it is blocked. Wakers work, so combinators from other crates do too.
    fn poll(&mut self, ctx: &Context) -> Result<()> {
        let _loan = Loan::new(&self.shared, ctx);
        let waker = Waker::from(self.woken.clone());
        for _ in 0..MAX_POLLS {
            self.woken.0.store(false, Relaxed);
            let body = self.body.as_mut().ok_or("the journal does not begin with a start event")?;
            if let Poll::Ready(result) = body.as_mut().poll(&mut task::Context::from_waker(&waker))
            {
                return result;
            }
            if self.shared.state.borrow().ending.is_some() {
                self.body = None; // continue-as-new runs destructors, as a return does
                return Ok(());
            }
            if !self.woken.0.load(Relaxed) {
                return Ok(());
            }
        }
        Err("the workflow keeps waking itself without waiting for a step".into())
    }
}

/// Returns the command that an error ends a run with. Any other error pauses the run.
fn failure(error: Error) -> Result<Record> {
    if !error.is_final() {
        return Err(Error::new(error));
    }
    let flags = if error.is_cancelled() { record::CANCELLED } else { 0 };
    let status = Some(error.status()).filter(|status| (400..600).contains(status)).unwrap_or(500);
    Ok(Record { flags, status, aux: error.to_string(), ..Record::new(record::FAIL) })
}
