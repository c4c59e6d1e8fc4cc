//! Window functions. The server assigns messages to windows and fires them.

use crate::{Context, Decode, Function, Json, Module, Result, ValueState};
use crate::{Error, context::system_time, named::INTERNAL};
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

pub const SLIDING: &str = "sliding";
pub const SESSION: &str = "session";
pub const COUNT: &str = "count";
/// The handler that combines the accumulators of two sessions.
pub const MERGE: &str = "window-merge";
/// The state through which the host passes the accumulator of a message's pane.
pub const STATE: &str = "window";

/// Merges the parts of a window.
type Combine<A> = Rc<dyn Fn(Vec<A>) -> A>;

/// How the messages of each key are grouped. Time windows use event time by default.
///
/// The methods panic if a duration is not a whole number of milliseconds.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Windows {
    pub(crate) kind: &'static str,
    pub(crate) size: i64,
    pub(crate) slide: i64,
    pub(crate) offset: i64,
    pub(crate) lateness: i64,
    pub(crate) early: i64,
    pub(crate) processing_time: bool,
    pub(crate) full: bool,
    pub(crate) calendar: Option<(CalendarUnit, &'static str)>,
    pub(crate) handles_late: bool,
    pub(crate) has_final: bool,
}

/// The length of a calendar window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CalendarUnit {
    /// Starts at midnight.
    Day,
    /// Starts on Monday.
    Week,
    /// Starts on the 1st.
    Month,
    /// Starts in January, April, July or October.
    Quarter,
    /// Starts on January 1.
    Year,
}

fn millis(duration: Duration) -> i64 {
    assert!(
        duration.subsec_nanos().is_multiple_of(1_000_000),
        "the window duration {duration:?} is not a whole number of milliseconds"
    );
    duration.as_millis().try_into().unwrap_or(i64::MAX)
}

impl Windows {
    fn new(kind: &'static str, size: i64, slide: i64) -> Self {
        let (offset, lateness, early, processing_time, full) = Default::default();
        Self {
            kind,
            size,
            slide,
            offset,
            lateness,
            early,
            processing_time,
            full,
            calendar: None,
            handles_late: false,
            has_final: false,
        }
    }

    /// Consecutive windows of one size, aligned to the Unix epoch.
    pub fn tumbling(size: Duration) -> Self {
        Self::sliding(size, size)
    }

    /// Overlapping windows of one size. A new one starts every `slide`.
    pub fn sliding(size: Duration, slide: Duration) -> Self {
        Self::new(SLIDING, millis(size), millis(slide))
    }

    /// Windows that end when a key has had no message for the length of `gap`.
    pub fn session(gap: Duration) -> Self {
        Self::new(SESSION, millis(gap), 0)
    }

    /// Consecutive windows that start at midnight in an IANA time zone, such as `Europe/Berlin`.
    /// They follow daylight saving time. See also [`Context::window_date`].
    pub fn calendar(unit: CalendarUnit, zone: &'static str) -> Self {
        Self::sliding_calendar(1, unit, zone)
    }

    /// Overlapping windows of `size` units. A new one starts with every unit.
    pub fn sliding_calendar(size: u32, unit: CalendarUnit, zone: &'static str) -> Self {
        Self { calendar: Some((unit, zone)), ..Self::new("calendar", size.into(), 1) }
    }

    /// Consecutive windows of `size` messages. An incomplete window never fires.
    pub fn count(size: u32) -> Self {
        Self::sliding_count(size, size)
    }

    /// Windows that fire every `slide` messages, with up to the last `size` messages.
    pub fn sliding_count(size: u32, slide: u32) -> Self {
        Self::new(COUNT, size.into(), slide.into())
    }

    /// Starts tumbling or sliding windows later, and calendar windows later on the local clock.
    /// Weeks that start on Sunday have an offset of 6 days.
    pub fn offset(self, offset: Duration) -> Self {
        Self { offset: millis(offset), ..self }
    }

    /// Assigns and fires the windows by the server's clock.
    pub fn processing_time(self) -> Self {
        Self { processing_time: true, ..self }
    }

    /// Keeps a window until the watermark is this far past its end. A message that arrives
    /// meanwhile fires it again.
    pub fn allowed_lateness(self, lateness: Duration) -> Self {
        Self { lateness: millis(lateness), ..self }
    }

    /// Also fires the open windows that have changed, at this interval of processing time.
    pub fn fire_early(self, every: Duration) -> Self {
        Self { early: millis(every), ..self }
    }

    pub(crate) fn describe(&self) -> Value {
        let (unit, zone) = self.calendar.unzip();
        let unit = unit.map(|unit| format!("{unit:?}").to_ascii_lowercase());
        let mut description = json!({
            "kind": self.kind, "size": self.size, "slide": self.slide, "offset": self.offset,
            "lateness": self.lateness, "early": self.early,
            "processingTime": self.processing_time, "full": self.full,
            "unit": unit, "zone": zone, "handlesLate": self.handles_late,
        });
        if self.has_final {
            description["final"] = true.into();
        }
        description
    }
}

/// One firing of a window. A count window spans its messages' times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    /// The inclusive start, or the Unix epoch if that is later.
    pub start: SystemTime,
    /// The exclusive end.
    pub end: SystemTime,
    /// Why the window fires. Every firing covers all of its messages so far.
    pub timing: Timing,
}

/// The cause of a firing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// The window has ended.
    OnTime,
    /// The window is still open. See [`Windows::fire_early`].
    Early,
    /// A message arrived after the end. See [`Windows::allowed_lateness`].
    Late,
}

impl Module {
    /// Registers a function that aggregates its messages in windows. `add` folds a message into an
    /// accumulator, which is stored as JSON. `merge` combines an earlier and a later accumulator.
    ///
    /// Register it before the window functions that it sends to.
    #[track_caller]
    pub fn window<T: Decode, A: Default + Serialize + DeserializeOwned + 'static>(
        &mut self,
        name: &str,
        windows: Windows,
        add: impl Fn(&Context, A, T) -> Result<A> + 'static,
        merge: impl Fn(A, A) -> A + 'static,
        fire: impl Fn(&Context, Window, A) -> Result<()> + 'static,
    ) -> &mut Function {
        let state: &ValueState<Json<A>> = Box::leak(Box::new(ValueState::new(STATE)));
        self.function(name, move |ctx, message| {
            state.set(ctx, &add(ctx, state.get(ctx)?.unwrap_or_default(), message)?)
        })
        .state(state);
        let combine: Combine<A> =
            Rc::new(move |parts: Vec<A>| parts.into_iter().reduce(&merge).unwrap_or_default());
        if windows.kind == SESSION {
            let combine = combine.clone();
            self.internal_handler(&format!("{name}#{MERGE}"), move |ctx, Json(parts)| {
                state.set(ctx, &combine(parts))
            });
        }
        let for_final = Box::new(combine.clone());
        let function = self.declare_windows(name, windows, move |ctx, window, parts| {
            fire(ctx, window, combine(parts))
        });
        function.combine = Some(for_final);
        function
    }

    /// Like [`window`](Self::window), but stores the messages, which must be JSON. `fire` receives
    /// them all, not sorted by time.
    #[track_caller]
    pub fn full_window<T: DeserializeOwned>(
        &mut self,
        name: &str,
        windows: Windows,
        fire: impl Fn(&Context, Window, Vec<T>) -> Result<()> + 'static,
    ) -> &mut Function {
        static MESSAGES: ValueState<Json<()>> = ValueState::new(STATE);
        // Decoding each message on arrival keeps a bad one from failing its whole window.
        self.function(name, |_, _: Json<T>| Ok(())).state(&MESSAGES);
        self.declare_windows(name, Windows { full: true, ..windows }, fire)
    }

    #[track_caller]
    fn declare_windows<P: DeserializeOwned>(
        &mut self,
        name: &str,
        windows: Windows,
        fire: impl Fn(&Context, Window, Vec<P>) -> Result<()> + 'static,
    ) -> &mut Function {
        let function = self.internal_handler(
            &format!("{name}#fire"),
            move |ctx, Json(Firing(window, parts))| {
                if is_final(ctx) {
                    return Err("the window no longer has a final callback".into());
                }
                fire(ctx, window, parts)
            },
        );
        function.windows = Some(windows);
        if windows.kind != COUNT && !windows.processing_time {
            function.event_time();
        }
        function.on_late(|_, ()| Ok(()));
        function.windows = Some(windows); // that handler is not the user's
        function
    }
}

impl Context<'_> {
    /// Returns the local date on which the firing calendar window starts, such as `2026-03-29`.
    /// Returns `None` in the firing of another window.
    pub fn window_date(&self) -> Option<&str> {
        // The server writes the date after the start, the end and the timing.
        let field = self.payload().bytes.split(|&byte| byte == b',').nth(3)?;
        std::str::from_utf8(field.strip_prefix(b"\"date\":\"")?.strip_suffix(b"\"")?).ok()
    }
}

/// Reports whether the message of a fire handler is for the final callback.
fn is_final(ctx: &Context) -> bool {
    ctx.payload().bytes.split(|&byte| byte == b',').nth(2) == Some(b"\"timing\":3")
}

impl Function {
    /// Sets a callback that receives each window's result once, when it can no longer change. It has
    /// the parameters of `fire`, and the timing is [`Timing::OnTime`].
    ///
    /// # Panics
    ///
    /// If the function has no windows, or its accumulator is not an `A`.
    #[track_caller]
    pub fn on_final<A: Default + DeserializeOwned + 'static>(
        &mut self,
        callback: impl Fn(&Context, Window, A) -> Result<()> + 'static,
    ) -> &mut Self {
        assert!(self.windows.is_some(), "{} has no windows", self.name);
        self.windows = self.windows.map(|windows| Windows { has_final: true, ..windows });
        let combine = self.combine.as_ref().map(|any| any.downcast_ref::<Combine<A>>().cloned());
        assert!(
            !matches!(combine, Some(None)),
            "on_final of {} must take its accumulator",
            self.name
        );
        let (combine, others) =
            (combine.flatten(), std::mem::replace(&mut self.handler, Box::new(|_| Ok(()))));
        self.handler = Box::new(move |ctx| {
            let handler = crate::wire::pseudo_header(ctx.payload().extensions, ":handler");
            if handler != Some(b"fire") || !is_final(ctx) {
                return others(ctx);
            }
            let Some(combine) = &combine else {
                let Json(Firing(window, messages)) =
                    Decode::decode(ctx.payload()).map_err(Error::invalid)?;
                return callback(ctx, window, messages);
            };
            let Json(Firing(window, parts)) =
                Decode::decode(ctx.payload()).map_err(Error::invalid)?;
            callback(ctx, window, combine(parts))
        });
        self
    }

    /// Sets the handler for messages whose windows have expired. By default they are only counted.
    ///
    /// # Panics
    ///
    /// If the function has no windows.
    #[track_caller]
    pub fn on_late<T: Decode>(
        &mut self,
        handler: impl Fn(&Context, T) -> Result<()> + 'static,
    ) -> &mut Self {
        assert!(self.windows.is_some(), "{} has no windows; use ctx.is_late()", self.name);
        self.windows = self.windows.map(|windows| Windows { handles_late: true, ..windows });
        self.add("late", handler);
        self.access.insert("late".to_owned(), INTERNAL);
        self
    }
}

/// The message of a fire handler. It is its own visitor, so that the SDK needs no derive macros.
struct Firing<P>(Window, P);

impl<'de, P: Default + Deserialize<'de>> Deserialize<'de> for Firing<P> {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let window = Window { start: system_time(0), end: system_time(0), timing: Timing::OnTime };
        input.deserialize_struct(
            "Firing",
            &["start", "end", "timing", "parts"],
            Self(window, P::default()),
        )
    }
}

impl<'de, P: Deserialize<'de>> Visitor<'de> for Firing<P> {
    type Value = Self;

    fn expecting(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.write_str("the firing of a window")
    }

    fn visit_map<M: MapAccess<'de>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some(field) = map.next_key()? {
            match field {
                "start" => self.0.start = system_time(map.next_value()?),
                "end" => self.0.end = system_time(map.next_value()?),
                "timing" => {
                    self.0.timing = match map.next_value::<i64>()? {
                        1 => Timing::Early,
                        2 => Timing::Late,
                        _ => Timing::OnTime,
                    }
                }
                "parts" => self.1 = map.next_value()?,
                _ => _ = map.next_value::<IgnoredAny>()?,
            }
        }
        Ok(self)
    }
}
