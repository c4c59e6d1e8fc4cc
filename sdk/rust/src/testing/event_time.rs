//! Watermarks and timers in the harness.

use super::{Address, Delivery, Harness, Outcome, Timer};
use super::{http::split_target, ordered::Turn};
use crate::event_time::{END_OF_TIME, event_millis};
use crate::{Function, Module, Result, context::system_time};
use std::collections::{HashMap, VecDeque};
use std::time::SystemTime;

pub const NO_WATERMARK: i64 = -1;

#[derive(Clone, Copy, PartialEq)]
pub enum Clock {
    Processing,
    Event,
}

#[derive(Default)]
pub struct EventClock {
    /// The event time of the following inputs.
    pub input: Option<i64>,
    /// The watermark of the input, which those of the functions catch up with.
    pub target: Option<i64>,
    /// How far a window stays behind one whose results wait for its allowed lateness, by upstream
    /// and downstream function.
    pub lags: HashMap<(String, String), i64>,
    /// The same for all later functions, by a window function that has a final callback.
    final_lags: HashMap<String, i64>,
    watermarks: HashMap<String, i64>,
    /// Includes the messages that wait for an ordered function.
    timers: VecDeque<Timer>,
    /// The event-time functions, upstream first.
    order: Vec<String>,
    cyclic: bool,
}

impl EventClock {
    pub fn new(module: &Module) -> Self {
        let mut clock = Self::default();
        module.functions.iter().for_each(|function| clock.add(module, function));
        clock
    }

    fn add(&mut self, module: &Module, function: &Function) {
        let Some(upstream) = &function.upstream else { return };
        if self.watermarks.insert(function.name.clone(), NO_WATERMARK).is_some() {
            self.cyclic |= !self.order.contains(&function.name);
            return;
        }
        for other in module.functions.iter().filter(|other| upstream.contains(&other.name)) {
            self.add(module, other);
        }
        if let Some(spec) = function.windows.filter(|spec| spec.has_final && spec.lateness > 0) {
            self.final_lags
                .insert(function.name.clone(), spec.lateness + super::windows::delay(&spec));
        }
        self.order.push(function.name.clone());
    }

    pub fn watermark(&self, function: &str) -> Option<i64> {
        self.watermarks.get(function).copied()
    }

    pub(super) fn has_waiting(&self, to: &Address) -> bool {
        let mut deliveries = self.timers.iter().map(|timer| &timer.delivery);
        deliveries.any(|d| matches!(d.order.turn, Turn::Waited(_)) && d.is_for(to))
    }

    /// Advances the functions' watermarks, upstream first, until a timer is due.
    pub(super) fn next_timer(&mut self) -> Option<Delivery> {
        loop {
            let is_due = |timer: &Timer| {
                let Delivery { from, to, order, .. } = &timer.delivery;
                let waits = matches!(order.turn, Turn::Waited(_));
                let function = if waits { split_target(&to.0).0 } else { &from.0 };
                timer.due <= self.watermark(function).unwrap_or(NO_WATERMARK)
            };
            if let Some(index) = self.timers.iter().position(is_due) {
                return self.timers.remove(index).map(|timer| timer.delivery);
            }
            let reached = self.watermarks[self.order.first()?];
            let next = match self.timers.iter().find(|timer| timer.due > reached) {
                Some(first) if self.cyclic => self.target?.min(first.due),
                _ => self.target?,
            };
            let (function, limit) = self.behind(reached).or_else(|| self.behind(next))?;
            self.watermarks.insert(function, limit);
        }
    }

    /// Returns the first function that is behind a limit, and the watermark that it may have.
    fn behind(&self, mut limit: i64) -> Option<(String, i64)> {
        for (index, function) in self.order.iter().enumerate() {
            for from in self.order[..index].iter().filter(|f| self.watermarks[*f] < END_OF_TIME) {
                let lag = self.lags.get(&(from.clone(), function.clone()));
                if let Some(lag) = lag.or(self.final_lags.get(from)) {
                    limit = limit.min(self.watermarks[from] - lag);
                }
            }
            if self.watermarks[function] < limit {
                return Some((function.clone(), limit));
            }
            // A session fires 1 ms after the event time of its results, which must not be late.
            let own = self.timers.iter().filter(|timer| timer.delivery.from.0 == *function);
            if own
                .filter_map(|timer| timer.delivery.firing)
                .any(|(end, timing)| timing.is_some() && end - 1 == limit)
            {
                limit -= 1;
            }
        }
        None
    }
}

impl Harness {
    /// Sets the event time of the following records and requests, without moving the watermark.
    /// The default is [`now`](Self::now).
    pub fn set_event_time(&mut self, time: SystemTime) -> Result<()> {
        self.events.input = Some(event_millis(time)?);
        Ok(())
    }

    /// Moves the watermark forward, which delivers waiting messages, and fires event-time timers
    /// and windows.
    pub fn advance_watermark(&mut self, time: SystemTime) -> Result<Outcome> {
        self.events.target = self.events.target.max(Some(event_millis(time)?));
        self.run(VecDeque::new(), self.now)
    }

    /// Fires all event-time timers and windows, as the end of bounded input does.
    pub fn end_input(&mut self) -> Result<Outcome> {
        self.advance_watermark(system_time(END_OF_TIME))
    }

    pub(super) fn schedule(&mut self, clock: Clock, timer: Timer) {
        if !timer.token.is_empty() {
            self.cancel(&timer.delivery.from, &timer.token);
        }
        if clock == Clock::Processing {
            return self.timers.insert(self.timers.partition_point(|t| t.due <= timer.due), timer);
        }
        let place = |timer: &Timer| (timer.due, self.rank(timer));
        let index = self.events.timers.partition_point(|other| place(other) <= place(&timer));
        self.events.timers.insert(index, timer);
    }

    pub(super) fn cancel(&mut self, owner: &Address, token: &str) {
        for timers in [&mut self.timers, &mut self.events.timers] {
            timers.retain(|timer| timer.token != token || timer.delivery.from != *owner);
        }
    }
}
