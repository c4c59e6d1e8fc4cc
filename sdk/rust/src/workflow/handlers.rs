//! The handlers of signals, updates and queries.

use super::record::{self, Record};
use super::tasks::{Code, Tasks};
use super::{Workflow, check_signal, ending, reads, shared::State};
use crate::{Decode, Encode, Error, Payload, Result, wire};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

type Handler = Rc<dyn Fn(Workflow, Record) -> Code>;
type Query = Rc<dyn Fn(Workflow, &Record) -> Result<Record>>;

#[derive(Default)]
pub struct Handlers {
    /// The name and the handler of each endless wait.
    registered: BTreeMap<usize, (String, Handler)>,
    /// Those that were unregistered, by name.
    closed: BTreeMap<String, Handler>,
    queries: BTreeMap<String, Query>,
    /// The latest turn that registered one.
    pub turn: usize,
    /// Their tasks.
    pub running: BTreeSet<usize>,
}

/// The origin of a message; see [`Workflow::sender`].
#[derive(Clone, Default)]
pub struct Sender(pub(super) Rc<[u8]>);

impl Sender {
    pub(super) fn of(event: &Record) -> Self {
        Self(event.extensions.as_slice().into())
    }

    /// Returns a header of the request or record.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        wire::header(&self.0, name)
    }

    /// Returns a query parameter of the request.
    pub fn query(&self, name: &str) -> Option<String> {
        crate::http::query_value(wire::pseudo_header(&self.0, ":query")?, name)
    }

    /// Like [`Context::claims`](crate::Context::claims).
    pub fn claims<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<T> {
        Payload { extensions: &self.0, ..Payload::default() }.claims()
    }
}

/// Handlers need edition 2. Registering a name again replaces its handler.
impl Workflow {
    /// Runs `handler` for each signal with this name, concurrently with the body, until the body
    /// succeeds or the run ends. Its error counts as the body's. A value that does not decode is
    /// skipped with a warning.
    pub fn on_signal<T: Decode + 'static>(
        &self,
        name: &str,
        handler: impl AsyncFn(Workflow, T) -> Result<()> + 'static,
    ) {
        let signal = name.to_owned();
        self.register("", name, async move |wf, event| {
            let skip = |error| {
                wf.0.warn("unread-signal", format_args!("signal {signal} was skipped: {error}"))
            };
            let Ok(value) = reads::decode(&wf.0, &event).map_err(skip) else { return Ok(()) };
            let result = handler(wf.clone(), value).await;
            result.or_else(|error| ending::handler_failed(&wf.0, error))
        });
    }

    /// Like [`on_signal`](Self::on_signal), but the sender gets the handler's result or error, and
    /// an error does not affect the run.
    pub fn on_update<T: Decode + 'static, R: Encode + 'static>(
        &self,
        name: &str,
        handler: impl AsyncFn(Workflow, T) -> Result<R> + 'static,
    ) {
        self.register(record::UPDATE_PREFIX, name, async move |wf, event| {
            let reply = async { Record::reply(&handler(wf.clone(), input(&wf, &event)?).await?) };
            let result = reply.await;
            wf.0.state().steps.emit(answer(event.arrival(), result));
            Ok(())
        });
    }

    /// Answers queries, also after the run has finished. The handler reads a copy of the run, and
    /// cannot make steps.
    pub fn on_query<T: Decode, R: Encode>(
        &self,
        name: &str,
        handler: impl Fn(Workflow, T) -> Result<R> + 'static,
    ) {
        check(&mut self.0.state(), name);
        let query: Query =
            Rc::new(move |wf, event| Record::reply(&handler(wf.clone(), input(&wf, event)?)?));
        let _replaced = self.0.state().handlers.queries.insert(name.into(), query);
    }

    /// Reports whether no handler of a signal or an update is running.
    pub fn handlers_finished(&self) -> bool {
        self.0.state().require_edition2("handlers_finished");
        self.0.state().handlers.running.is_empty()
    }

    /// Returns the sender of the message that a handler is handling. Elsewhere, it is the sender
    /// that started the run.
    pub fn sender(&self) -> Sender {
        self.0.state().scope.sender.clone()
    }

    fn register(
        &self,
        prefix: &str,
        name: &str,
        handler: impl AsyncFn(Workflow, Record) -> Result<()> + 'static,
    ) {
        check(&mut self.0.state(), name);
        let (name, handler) = (format!("{prefix}{name}"), Rc::new(handler));
        let start: Handler = Rc::new(move |wf, event| {
            let handler = handler.clone();
            Box::pin(async move { (*handler)(wf, event).await })
        });
        if self.0.state().querying {
            self.0.state().misuse = Some("a query cannot register a handler".into());
            return;
        }
        unregister(self, |other| other == name);
        let _replaced = self.0.state().handlers.closed.remove(&name);
        let state = &mut *self.0.state();
        state.handlers.turn = state.steps.turn;
        listen(state, name, start);
    }
}

fn listen(state: &mut State, name: String, start: Handler) {
    let wait = Record { flags: record::ENDLESS, name: name.clone(), ..Record::new(record::WAIT) };
    state.handlers.registered.insert(state.steps.number(wait), (name, start));
}

/// Undoes [`unregister`].
pub fn reopen(state: &mut State) {
    for (name, start) in std::mem::take(&mut state.handlers.closed) {
        listen(state, name, start);
    }
}

fn check(state: &mut State, name: &str) {
    state.require_edition2("a handler");
    if let Err(error) = check_signal(name) {
        state.misuse.get_or_insert(error.to_string());
    }
}

pub fn unregister(wf: &Workflow, matches: impl Fn(&str) -> bool) {
    let state = wf.0.state();
    let found = state.handlers.registered.iter().filter(|(_, (name, _))| matches(name));
    let steps = Vec::from_iter(found.map(|(&step, _)| step));
    drop(state);
    for step in steps {
        let State { handlers, steps, .. } = &mut *wf.0.state();
        handlers.closed.extend(handlers.registered.remove(&step));
        steps.emit_drop(step, 0, String::new());
    }
}

/// Passes a result to its handler, or else to its step.
pub fn deliver(wf: &Workflow, tasks: &mut Tasks, event: Record) {
    let State { handlers, steps, .. } = &mut *wf.0.state();
    match handlers.registered.get(&event.step) {
        Some((_, start)) => {
            handlers.running.insert(tasks.spawn(Sender::of(&event), start(wf.clone(), event)));
        }
        None => steps.resolve(event.step, event),
    }
}

/// Returns the answer to a query.
pub fn query(wf: &Workflow, event: &Record) -> Record {
    let mut state = wf.0.state();
    let Some(handler) = state.handlers.queries.get(&event.name).cloned() else {
        let text = format!("the run has no handler for the query {}", event.name);
        return answer(0, Err(Error::terminal(404, text)));
    };
    let before = (state.draws, state.settings.clone());
    (state.querying, state.replaying, state.scope.sender) = (true, false, Sender::of(event));
    drop(state);
    let result = handler(wf.clone(), event);
    let state = &mut *wf.0.state();
    (state.querying, (state.draws, state.settings)) = (false, before);
    state.steps.commands.clear();
    answer(0, state.misuse.take().map_or(result, |text| Err(text.into())))
}

/// Decodes the value of a start, an update or a query.
pub fn input<T: Decode>(wf: &Workflow, event: &Record) -> Result<T> {
    reads::decode(&wf.0, event)
        .map_err(|e| Error::terminal(400, format_args!("invalid input: {e}")))
}

fn answer(time: i64, result: Result<Record>) -> Record {
    let failed = |error| Record { flags: record::FAILED, ..Record::failure(&error) };
    Record { kind: record::ANSWER, time, ..result.unwrap_or_else(failed) }
}
