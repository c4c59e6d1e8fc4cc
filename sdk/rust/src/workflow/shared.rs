//! What a run shares with its code.

use super::record::{self, Record};
use super::{
    Sender, edition1, ending::Ending, handlers::Handlers, race, scope::Scope, table::Table,
};
use crate::{Address, Context, Level, Result, wire};
use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::{any::Any, fmt::Display, hash::Hasher, marker::PhantomData, panic::Location, rc::Rc};

thread_local! {
    static CURRENT: RefCell<Rc<Shared>> = RefCell::default();
}

#[derive(Default)]
pub struct Shared {
    pub key: Vec<u8>,
    pub starter: Sender,
    seed: u128,
    state: RefCell<State>,
    /// Set only by a `Loan`, because the code outlives every context.
    context: Cell<Option<*const Context<'static>>>,
}

/// It is never borrowed while the workflow's code runs, which includes its destructors.
#[derive(Default)]
pub struct State {
    /// Events have arrival times.
    pub ordered: bool,
    /// The run has the cancellation rules of edition 2.
    pub scoped: bool,
    pub now: i64,
    pub replaying: bool,
    pub querying: bool,
    /// The run has been cancelled or, in edition 2, has failed.
    pub stopped: bool,
    pub shields: usize,
    pub steps: Table,
    pub scope: Scope,
    pub view: race::View,
    pub handlers: Handlers,
    pub ending: Ending,
    pub edition1: edition1::Cancellation,
    /// The conditions that were true when they were polled.
    pub satisfied: BTreeSet<usize>,
    /// Those that dropped futures have taken in this turn.
    pub lost_signals: BTreeSet<String>,
    /// A mistake that fails the turn or query, even if the code ignores it.
    pub misuse: Option<String>,
    pub vars: Vec<Rc<dyn Any>>,
    pub settings: BTreeMap<String, Option<Vec<u8>>>,
    pub draws: u64,
    /// This turn's records of decoded values. They are apart from its commands.
    pub reads: Vec<u8>,
}

impl State {
    /// Reports whether a new step would fail with the cancellation.
    pub fn refuses(&self) -> bool {
        self.scoped && self.stopped && !self.scope.shielded
    }

    pub fn allows_markers(&self) -> bool {
        self.ordered && (!self.stopped || self.scoped && self.scope.shielded)
    }

    /// Fails the turn unless the run has edition 2.
    pub fn require_edition2(&mut self, method: &str) {
        if !self.scoped {
            let fix = "declare module.edition(2), which applies to new runs (weir help editions)";
            self.misuse.get_or_insert(format!("{method} needs a run of edition 2; {fix}"));
        }
    }
}

impl Shared {
    pub fn new(key: &[u8], start: &Record, state: State) -> Result<Self> {
        Ok(Self {
            key: key.into(),
            starter: Sender::of(start),
            seed: u128::from_le_bytes(*start.key.first_chunk().ok_or("the run has no seed")?),
            state: state.into(),
            context: Cell::default(),
        })
    }

    /// Returns the run whose code is being polled or dropped, or else an empty one.
    pub fn current() -> Rc<Self> {
        CURRENT.with_borrow(Rc::clone)
    }

    pub fn state(&self) -> RefMut<'_, State> {
        self.state.borrow_mut()
    }

    #[allow(deprecated, reason = "live journals need SipHash-2-4; DefaultHasher may change")]
    pub fn random(&self) -> u64 {
        let state = &mut *self.state();
        let mut hasher =
            std::hash::SipHasher::new_with_keys(self.seed as u64, (self.seed >> 64) as u64);
        state.draws += 1;
        hasher.write(&state.draws.to_le_bytes());
        hasher.finish()
    }

    pub fn setting(&self, name: &str) -> Result<String> {
        let recorded = |ctx: &Context| {
            let state = &mut *self.state();
            if !state.settings.contains_key(name) {
                let found = ctx.host.get(wire::CONFIG_MAP, name.as_bytes())?;
                let flags = if found.is_none() { record::FAILED } else { 0 };
                let value = found.clone().unwrap_or_default();
                Record { flags, name: name.into(), value, ..Record::new(record::SETTING) }
                    .write(&mut state.steps.commands);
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
    pub fn warn(&self, code: &str, text: impl Display) {
        self.log(Level::Warn, Location::caller(), &format_args!("[weir:{code}] {text}"));
    }

    fn with_context<T>(&self, access: impl FnOnce(&Context) -> T) -> Option<T> {
        // SAFETY: the pointer is set only while a Loan borrows the context, and `access` cannot
        // keep a reference, because it must accept any lifetime.
        self.context.get().map(|ctx| access(unsafe { &*ctx }))
    }
}

/// Makes a run the current one, and lends it a context, until it is dropped.
pub struct Loan<'a> {
    previous: Rc<Shared>,
    _context: PhantomData<&'a ()>,
}

impl<'a> Loan<'a> {
    pub fn new(run: &Rc<Shared>, ctx: Option<&'a Context>) -> Self {
        run.context.set(ctx.map(|ctx| std::ptr::from_ref(ctx).cast()));
        Self { previous: CURRENT.replace(run.clone()), _context: PhantomData }
    }
}

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        CURRENT.replace(self.previous.clone()).context.set(None);
    }
}
