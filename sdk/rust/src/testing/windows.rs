//! A simple model of the server's windows, in which each window has its own copy of its panes.
//! tests/event_time.rs compares it with the server's results.

use super::calendar::Calendar;
use super::chain::Mark;
use super::event_time::{Clock, NO_WATERMARK};
use super::{Address, Delivery, Harness, Input, Outcome, Output, Timer};
use crate::window::{COUNT, MERGE, SESSION, STATE};
use crate::{Result, Timing, Windows, event_time::END_OF_TIME};
use std::collections::{BTreeMap, VecDeque};

/// The windows of one address.
#[derive(Default)]
pub struct KeyWindows {
    by_end: BTreeMap<i64, Contents>,
    count: i64,
}

#[derive(Clone)]
struct Contents {
    /// The bounds to report. In a count window they are times, not positions.
    bounds: (i64, i64),
    panes: BTreeMap<i64, Vec<u8>>,
}

fn gcd(a: i64, b: i64) -> i64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// A session waits for its end, because a message at that time still joins it.
pub fn delay(spec: &Windows) -> i64 {
    (spec.kind == SESSION).into()
}

type ByEnd = Vec<(i64, Contents)>;

impl KeyWindows {
    /// Returns the pane that a message updates. An aggregating session has one.
    fn pane(&self, spec: &Windows, at: i64, merged: &[i64]) -> Result<i64> {
        if let Some(calendar) = Calendar::of(spec)? {
            return calendar.pane(at);
        }
        let pane = (at - spec.offset).div_euclid(gcd(spec.size, spec.slide));
        let mut sessions = merged.iter().filter(|_| !spec.full).map(|end| &self.by_end[end]);
        let earlier = sessions.next();
        let joined = sessions.find(|later| later.bounds.0 / spec.size == pane).or(earlier);
        Ok(joined.and_then(|session| session.panes.keys().next().copied()).unwrap_or(pane))
    }

    /// Reports whether some windows of a message have expired. An expired session leaves no trace, so
    /// one is assumed unless an open session includes the message.
    fn partly_expired(&self, spec: &Windows, at: i64, closed: i64, merged: &[i64]) -> Result<bool> {
        if spec.kind != SESSION {
            let (expired, _) = self.assign(spec, at, at, |end| end + spec.lateness <= closed)?;
            return Ok(!expired.is_empty());
        }
        let included = merged.iter().any(|end| self.by_end[end].bounds.0 <= at);
        Ok(!spec.processing_time && at + spec.lateness <= closed && !included)
    }

    /// Returns the windows of a message by their ends, and the ends of the sessions that it merges.
    fn assign(
        &self,
        spec: &Windows,
        at: i64,
        time: i64,
        is_live: impl Fn(i64) -> bool,
    ) -> Result<(ByEnd, Vec<i64>)> {
        let (mut windows, mut merged) = (Vec::new(), Vec::new());
        let empty = |bounds| Contents { bounds, panes: BTreeMap::new() };
        if spec.kind == SESSION {
            let mut session = empty((at, at + spec.size));
            for (&end, other) in self.by_end.range(at..) {
                if is_live(end) && other.bounds.0 <= at + spec.size {
                    session.cover(other.bounds);
                    session.panes.extend(other.panes.clone());
                    merged.push(end);
                }
            }
            windows.push((session.bounds.1, session));
        } else if let Some(calendar) = Calendar::of(spec)? {
            for (start, end) in calendar.windows(at, spec.size)? {
                windows.push((end, self.by_end.get(&end).cloned().unwrap_or(empty((start, end)))));
            }
        } else {
            let some_end = if spec.kind == COUNT { 0 } else { spec.offset + spec.size };
            let mut end = at + spec.slide - (at - some_end).rem_euclid(spec.slide);
            while end <= at + spec.size {
                let bounds =
                    if spec.kind == COUNT { (time, time + 1) } else { (end - spec.size, end) };
                let mut window = self.by_end.get(&end).cloned().unwrap_or(empty(bounds));
                window.cover(bounds);
                windows.push((end, window));
                end += spec.slide;
            }
        }
        windows.retain(|(end, _)| is_live(*end));
        Ok((windows, merged))
    }
}

impl Contents {
    fn parts(&self) -> Result<String> {
        let parts = Vec::from_iter(self.panes.values().cloned()).join(&b',');
        Ok(format!("[{}]", String::from_utf8(parts)?))
    }

    fn cover(&mut self, (start, end): (i64, i64)) {
        self.bounds = (self.bounds.0.min(start), self.bounds.1.max(end));
    }
}

impl Harness {
    /// Runs a message, through its windows if its function has any.
    pub(super) fn dispatch(
        &mut self,
        mut delivery: Delivery,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) -> Result<()> {
        let Some(spec) = self.find(&delivery.to.0).and_then(|function| function.windows) else {
            return self.admit(delivery)?.map_or(Ok(()), |now| self.step(now, queue, outcome));
        };
        let Some((end, timing)) = delivery.firing else {
            return self.add_to_windows(&spec, delivery, queue, outcome);
        };
        let is_open = end > self.closed_through(&spec, &delivery.to);
        let window = self.windows[&delivery.to].by_end.get(&end);
        let Some(window) = window.filter(|_| is_open || timing != Some(Timing::Early)) else {
            return Ok(());
        };
        let ((start, end), parts) = (window.bounds, window.parts()?);
        let date = match Calendar::of(&spec)? {
            Some(calendar) => format!(r#","date":"{}""#, calendar.date(start)?),
            None => String::new(),
        };
        let input = |timing: u8| {
            let bounds = format!(r#""start":{start},"end":{end}"#);
            let json = format!(r#"{{{bounds},"timing":{timing}{date},"parts":{parts}}}"#);
            Input::new(json)
        };
        let (address, time) = (delivery.to.clone(), end - 1);
        if spec.has_final && timing == (spec.lateness == 0).then_some(Timing::OnTime) {
            let mark = self.module.edition.counts_firings_once().then(|| Mark::last(&address.0));
            let to = (format!("{}#fire", address.0), address.1.clone());
            let (from, input) = (address.clone(), input(3)?);
            queue.push_back(Delivery { from, to, time, input, mark, ..Delivery::default() });
        }
        delivery.mark = self.mark(&address.0, &spec, timing);
        if timing.is_none() && delivery.mark.is_none() {
            return Ok(());
        }
        let input = input(timing.unwrap_or(Timing::OnTime) as u8)?;
        (delivery.time, delivery.input) = (time, input.header(":handler", "fire"));
        self.step(delivery, queue, outcome)
    }

    /// Returns the latest end of a window that has closed.
    fn closed_through(&self, spec: &Windows, address: &Address) -> i64 {
        match self.events.watermark(&address.0).unwrap_or(NO_WATERMARK) {
            _ if spec.kind == COUNT => 0,
            _ if spec.processing_time => self.now,
            END_OF_TIME => i64::MAX,
            watermark => watermark + 1 - delay(spec),
        }
    }

    fn add_to_windows(
        &mut self,
        spec: &Windows,
        mut delivery: Delivery,
        queue: &mut VecDeque<Delivery>,
        outcome: &mut Outcome,
    ) -> Result<()> {
        if spec.size < 1 || spec.kind != SESSION && !(1..=spec.size).contains(&spec.slide) {
            return Err("a window needs a positive size, and a slide of at most that size".into());
        }
        let mark = delivery.mark.take();
        mark.iter().try_for_each(|mark| mark.admit(&delivery.to.0))?;
        let (address, closed) = (delivery.to.clone(), self.closed_through(spec, &delivery.to));
        let time = if spec.processing_time { self.now } else { delivery.time };
        let stored = self.windows.entry(address.clone()).or_default();
        let at = if spec.kind == COUNT { stored.count } else { time };
        let (windows, merged) =
            stored.assign(spec, at, time, |end| end + spec.lateness > closed)?;
        let in_time = mark.is_none() || !stored.partly_expired(spec, at, closed, &merged)?;
        let Some((_, first)) = windows.first().filter(|_| in_time) else {
            if self.module.edition.keeps_late_records() && !spec.handles_late {
                let ((target, key), content) = (address, delivery.input.clone());
                outcome.late_records.push(Output { target, key, topic: String::new(), content });
            }
            delivery.input = delivery.input.without_source().header(":handler", "late");
            return self.step(delivery, queue, outcome);
        };
        let pane = stored.pane(spec, at, &merged)?;
        let end = first.bounds.1;
        let (old, message) =
            (first.panes.get(&pane).cloned(), delivery.input.payload().bytes.to_vec());
        self.stores.entry(address.clone()).or_default().replace(STATE, old);
        let result = self.step(delivery, queue, outcome);
        let accumulator = self.stores.entry(address.clone()).or_default().replace(STATE, None);
        result?;
        let data =
            Vec::from_iter(accumulator.into_iter().chain(spec.full.then_some(message))).join(&b',');
        for (end, _) in windows.iter().filter(|(end, _)| spec.kind != COUNT || *end == at + 1) {
            self.schedule_firings(spec, &address, *end);
        }
        let stored = self.windows.entry(address.clone()).or_default();
        stored.count += 1;
        for end in &merged {
            stored.by_end.remove(end);
        }
        for (end, mut window) in windows {
            window.panes.insert(pane, data.clone());
            stored.by_end.insert(end, window);
        }
        if merged.len() > 1 && !spec.full {
            let input = Input::new(stored.by_end[&end].parts()?)?.header(":handler", MERGE);
            let (from, to) = (address.clone(), address.clone());
            self.step(Delivery { from, to, input, time, ..Delivery::default() }, queue, outcome)?;
            let data = self.stores.entry(address.clone()).or_default().replace(STATE, None);
            let session = self.windows.entry(address).or_default().by_end.entry(end);
            session.and_modify(|session| session.panes = [(pane, data.unwrap_or_default())].into());
        }
        Ok(())
    }

    fn schedule_firings(&mut self, spec: &Windows, address: &Address, end: i64) {
        let (now, is_open) = (self.now, end > self.closed_through(spec, address));
        let expires = spec.has_final || self.module.edition.counts_firings_once();
        let mut set = |timing, clock, due| {
            let (from, to, firing) = (address.clone(), address.clone(), Some((end, timing)));
            let delivery = Delivery { from, to, firing, ..Delivery::default() };
            self.schedule(clock, Timer { due, token: format!("\0{firing:?}"), delivery });
        };
        if spec.kind == COUNT {
            set(Some(Timing::OnTime), Clock::Event, NO_WATERMARK); // due before any watermark advances
        } else if spec.processing_time {
            set(Some(Timing::OnTime), Clock::Processing, end);
        } else {
            set(
                Some(if is_open { Timing::OnTime } else { Timing::Late }),
                Clock::Event,
                END_OF_TIME.min(end - 1 + delay(spec)),
            );
        }
        if spec.lateness > 0 && expires {
            set(None, Clock::Event, END_OF_TIME.min(end - 1 + delay(spec) + spec.lateness));
        }
        if spec.early > 0 && is_open {
            set(Some(Timing::Early), Clock::Processing, (now / spec.early + 1) * spec.early);
        }
    }
}
