//! Durable workflows as async functions. `weir help workflows` has the guide.
//!
//! ```
//! use std::time::Duration;
//! use weir::{Error, Result, Workflow};
//!
//! async fn review(wf: Workflow, title: String) -> Result<String> {
//!     match wf.signal_within::<String>("approved", Duration::from_secs(3600)).await? {
//!         Some(name) => Ok(format!("{name} approved {title}")),
//!         None => Err(Error::terminal(408, "no approval")),
//!     }
//! }
//!
//! let mut h = weir::testing::Harness::new(|module| {
//!     module.edition(3).workflow("docs/review", review);
//! });
//! h.invoke("docs/review", "r1", "the draft")?;
//! h.signal("docs/review", "r1", "approved", "ann")?;
//! assert_eq!(h.workflow("docs/review", "r1")?.result::<String>()?, "ann approved the draft");
//! # Ok::<(), Error>(())
//! ```

mod activation;
mod edition1;
mod ending;
mod group;
mod handlers;
mod race;
mod reads;
pub(crate) mod record;
pub(crate) mod run;
mod scope;
mod shared;
mod step;
mod stream;
mod table;
mod tasks;
mod var;
mod wake;

pub use ending::Compensation;
pub use group::{all, join, try_join};
pub use handlers::Sender;
pub use race::{Either, race, race_all};
pub use step::Step;
pub use stream::Stream;
pub use var::Var;

use crate::context::system_time;
use crate::effects::{Op, Sink, delay_millis};
use crate::http::Headers;
use crate::{CallResult, Decode, Encode, Error, Level, Record, Result, Source, wire};
use std::time::{Duration, SystemTime};
use std::{fmt::Display, panic::Location, rc::Rc};

pub(crate) use activation::Versions;

/// One run of a workflow. A step starts when its method is called, and its result is stored in
/// the run's journal.
///
/// After a restart, the code runs again with those results, and must make the same steps. It must
/// not depend on statics, on the order of a `HashMap`, or on a `select!` that picks at random.
#[derive(Clone)]
pub struct Workflow(Rc<shared::Shared>);

impl Workflow {
    /// Returns the run's ID.
    pub fn key(&self) -> &[u8] {
        &self.0.key
    }

    /// Returns the run's ID as text, or a terminal error if it is not UTF-8.
    pub fn key_str(&self) -> Result<&str> {
        std::str::from_utf8(self.key()).map_err(|_| Error::terminal(400, "the key is not UTF-8"))
    }

    /// Returns the time of the latest event.
    pub fn now(&self) -> SystemTime {
        system_time(self.0.state().now)
    }

    /// Reports whether the run has been cancelled or has failed. New steps then fail, except in a
    /// shield.
    ///
    /// In edition 1, new steps still work, so check it between calls. After it has returned true
    /// outside a shield, the calling branch's later steps are not cancelled.
    pub fn is_cancelled(&self) -> bool {
        edition1::notice(&mut self.0.state());
        self.0.state().stopped
    }

    /// Runs `body`, whose steps a cancellation does not affect. In edition 1, it postpones the
    /// cancellation of the whole run.
    pub async fn shield<T>(&self, body: impl Future<Output = T>) -> T {
        scope::shield(&self.0, body).await
    }

    /// Returns a header of the request or record that started the run.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.0.starter.header(name)
    }

    /// Returns a query parameter of the request that started the run.
    pub fn query(&self, name: &str) -> Option<String> {
        self.0.starter.query(name)
    }

    /// Returns the position of the record that started the run, if one did.
    pub fn source(&self) -> Option<Source<'_>> {
        crate::context::source(&self.0.starter.0)
    }

    /// Like [`Context::claims`](crate::Context::claims), for the request that started the run.
    pub fn claims<'a, T: serde::Deserialize<'a>>(&'a self) -> Result<T> {
        self.0.starter.claims()
    }

    /// Returns an unpredictable number that is the same on replay.
    pub fn random(&self) -> u64 {
        self.0.random()
    }

    /// Returns a version 4 UUID that is the same on replay.
    pub fn uuid(&self) -> String {
        let high = self.random() & !0xf000 | 0x4000;
        let low = self.random() >> 2 | 1 << 63;
        let hex = format!("{high:016x}{low:016x}");
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    }

    /// Like [`Context::config`](crate::Context::config). The run keeps the first value that it reads.
    pub fn config(&self, name: &str) -> Result<String> {
        self.0.setting(name)
    }

    /// Writes a line to the job's log, except on replay.
    #[track_caller]
    pub fn log(&self, line: impl Display) {
        self.log_at(Level::Info, line);
    }

    /// Like [`log`](Self::log), with a severity.
    #[track_caller]
    pub fn log_at(&self, level: Level, line: impl Display) {
        self.0.log(level, Location::caller(), &line);
    }

    /// Returns the reply of a function, or the result of a child workflow, whose run ID is the key.
    /// It fails after a terminal error, a status of 400 or more, or the last retry.
    pub fn call<T: Decode>(
        &self,
        function: &str,
        key: impl AsRef<[u8]>,
        value: impl Encode,
    ) -> Step<T> {
        let op = Op { kind: record::CALL, target: function, key: key.as_ref(), ..Op::default() };
        self.step(Ok(op), value)
    }

    /// Like [`call`](Self::call), for a new run of a workflow, with a generated key.
    pub fn child<T: Decode>(&self, workflow: &str, value: impl Encode) -> Step<T> {
        self.call(workflow, "", value)
    }

    /// Starts a call to a service in module.yaml. The percent-encoded path and query are appended
    /// to the service's URL.
    pub fn request<'a>(&'a self, service: &'a str, method: &'a str, path: &'a str) -> Request<'a> {
        let (kind, key) = (record::REQUEST, path.as_bytes());
        let op = Op { kind, target: service, key, topic: method, ..Op::default() };
        Request { workflow: self, op, headers: Headers::default() }
    }

    /// Waits for at most 10 years. It fails on cancellation.
    pub fn sleep(&self, duration: Duration) -> Step<()> {
        let op = millis(duration).map(|delay| Op { kind: record::SLEEP, delay, ..Op::default() });
        self.step(op, ())
    }

    /// Like [`sleep`](Self::sleep), until a time, which may have passed.
    pub fn sleep_until(&self, time: SystemTime) -> Step<()> {
        self.sleep(time.duration_since(self.now()).unwrap_or_default())
    }

    /// Returns the next signal with this name, which may have arrived earlier. It fails on
    /// cancellation. A step that is dropped, as the loser of a [`race()`] is, takes no signal.
    pub fn signal<T: Decode>(&self, name: &str) -> Step<T> {
        let op =
            check_signal(name).map(|target| Op { kind: record::WAIT, target, ..Op::default() });
        self.step(op, ())
    }

    /// Like [`signal`](Self::signal), but returns `None` after a timeout. With a timeout of zero, it
    /// only takes a signal that has already arrived.
    pub fn signal_within<T: Decode>(
        &self,
        name: &str,
        timeout: Duration,
    ) -> impl Future<Output = Result<Option<T>>> + use<T> {
        before(self.signal(name), self.sleep(timeout))
    }

    /// Like [`signal_within`](Self::signal_within), with a deadline. If that has passed, it only
    /// takes a signal that arrived in time.
    pub fn signal_until<T: Decode>(
        &self,
        name: &str,
        deadline: SystemTime,
    ) -> impl Future<Output = Result<Option<T>>> + use<T> {
        let signal = self.signal(name);
        if deadline >= self.now() || !self.0.state().allows_markers() {
            return before(signal, self.sleep_until(deadline));
        }
        let past = deadline.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        before(signal, Step::begin(&self.0, Ok(race::marker(past.as_micros() as i64))))
    }

    /// Sends a message to a function, or starts a workflow without waiting for it.
    pub fn send(&self, function: &str, key: impl AsRef<[u8]>, value: impl Encode) -> Result<()> {
        self.send_after(Duration::ZERO, function, key, value)
    }

    /// Like [`send`](Self::send), but after a delay, even if the run has finished by then.
    pub fn send_after(
        &self,
        delay: Duration,
        function: &str,
        key: impl AsRef<[u8]>,
        value: impl Encode,
    ) -> Result<()> {
        let (key, delay) = (key.as_ref(), millis(delay)?);
        self.issue(Op { kind: record::SEND, target: function, key, delay, ..Op::default() }, &value)
    }

    /// Sends a signal to another run.
    pub fn send_signal(
        &self,
        workflow: &str,
        key: impl AsRef<[u8]>,
        name: &str,
        value: impl Encode,
    ) -> Result<()> {
        self.send(&format!("{workflow}#signal.{}", check_signal(name)?), key, value)
    }

    /// Starts a record for the egress with this ID.
    pub fn egress<'a>(&'a self, id: &'a str) -> Record<'a, 'a> {
        Record::new(Sink::Workflow(self), id)
    }

    /// Makes a step that has no result.
    pub(crate) fn issue(&self, op: Op, value: &dyn Encode) -> Result<()> {
        let command = record::Record::command(op, value)?;
        step::issue(&mut self.0.state(), command);
        Ok(())
    }

    fn step<T>(&self, op: Result<Op>, value: impl Encode) -> Step<T> {
        Step::begin(&self.0, op.and_then(|op| record::Record::command(op, &value)))
    }
}

async fn before<T: Decode>(signal: Step<T>, timeout: Step<()>) -> Result<Option<T>> {
    Ok(match race(signal, timeout).await? {
        Either::Left(value) => Some(value),
        Either::Right(()) => None,
    })
}

fn millis(duration: Duration) -> Result<i64> {
    let millis = if duration.is_zero() { Some(0) } else { delay_millis(duration) };
    Ok(millis.ok_or("a sleep or delay must be at most 10 years")?)
}

pub(crate) fn check_signal(name: &str) -> Result<&str> {
    if name.len() <= 200 && crate::module::is_name(name) {
        return Ok(name);
    }
    Err(format!("signal name {name:?} must have 1 to 200 letters, digits, '.', '_' and '-'").into())
}

/// Builds a service call. See [`Workflow::request`].
#[must_use = "call send to make the call"]
pub struct Request<'a> {
    workflow: &'a Workflow,
    op: Op<'a>,
    headers: Headers,
}

impl Request<'_> {
    /// Adds a header. Names may repeat.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.add(name, value);
        self
    }

    /// Calls the service, with the same `Idempotency-Key` in every attempt. A response such as 402
    /// is a result. The step fails if Weir gives up; see [`Error::is_outcome_unknown`].
    /// Each request has a new key, unless [`header`](Self::header) sets one.
    pub fn send(self, body: impl Encode) -> Step<CallResult> {
        match self.headers.finish(&body) {
            Ok(ref extensions) => self.workflow.step(Ok(Op { extensions, ..self.op }), body),
            Err(error) => self.workflow.step(Err(error), body),
        }
    }

    /// Like [`send`](Self::send), but completes when a 2xx response starts. Any other response has one
    /// part. Dropping the future aborts the request. It needs edition 2.
    pub fn stream<B: Encode>(self, body: B) -> impl Future<Output = Result<Stream>> + use<B> {
        let command = self.headers.finish(&body).and_then(|mut extensions| {
            wire::push_extension(&mut extensions, wire::TAG_HEADER, &[b"\x07\0:stream", b"always"]);
            record::Record::command(Op { extensions: &extensions, ..self.op }, &body)
        });
        Stream::open(self.workflow.0.clone(), command)
    }
}
