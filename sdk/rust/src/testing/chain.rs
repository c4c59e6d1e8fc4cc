//! Makes a window add the final result of another once, as the server does.

use super::event_time::Clock;
use super::{Address, Delivery, Harness, Timer};
use crate::{Timing, Windows, event_time::END_OF_TIME, wire};
use std::collections::BTreeMap;

/// The firing that has caused a message.
#[derive(Clone, Debug, Default)]
pub enum Origin {
    /// No firing, or one in edition 1.
    #[default]
    None,
    /// The only firing of its window.
    Final,
    /// One that another may replace.
    Provisional(Firing),
    /// The same, in the timer for the window's expiry. It has the message's sender.
    Withheld(Firing, Address),
    /// The same, in a second timer, which follows a firing that is due at the same time.
    Due(Firing, Address),
}

#[derive(Clone, Debug)]
pub struct Firing {
    address: Address,
    spec: Windows,
    end: i64,
    timing: Timing,
    contents: String,
    id: u64,
    /// Whether a handler on the message's way has written state.
    stored: bool,
}

impl Firing {
    /// Returns the time from the window's last millisecond to its expiry.
    fn lag(&self) -> i64 {
        self.spec.lateness + super::windows::delay(&self.spec)
    }
}

/// The firings of one window.
#[derive(Default)]
pub struct History {
    /// The contents whose messages count.
    contents: String,
    /// By window function, the ID of the last firing that has reached it, and whether it was added.
    lanes: BTreeMap<String, (u64, bool)>,
}

impl Harness {
    /// Returns the origin for the firing that runs next.
    pub(super) fn begin_firing(
        &mut self,
        spec: &Windows,
        address: &Address,
        end: i64,
        timing: Timing,
        contents: String,
    ) -> Origin {
        if !self.module.edition.counts_firings_once() {
            return Origin::None;
        }
        if spec.lateness == 0 && spec.early == 0 {
            return Origin::Final;
        }
        let (address, id) = (address.clone(), self.invocations + 1);
        let firing = Firing { address, spec: *spec, end, timing, contents, id, stored: false };
        if timing == Timing::OnTime {
            self.history_of(&firing).contents.clone_from(&firing.contents);
        }
        Origin::Provisional(firing)
    }

    /// Follows an op of the invocation at an address. A late firing counts only if it sends something.
    pub(super) fn note_op(&mut self, origin: &mut Origin, address: &Address, kind: u8) {
        let Origin::Provisional(firing) = origin else { return };
        firing.stored |= self.stores.get(address).is_some_and(|store| store.written);
        let sends = matches!(kind, wire::SEND | wire::LATER | wire::AT | wire::REQUEST);
        if sends && firing.timing == Timing::Late && firing.id == self.invocations {
            self.history_of(firing).contents.clone_from(&firing.contents);
        }
    }

    /// Returns a message for a window, unless the window must not add it now.
    pub(super) fn admit(&mut self, mut delivery: Delivery) -> Option<Delivery> {
        let target = delivery.to.0.clone();
        match std::mem::take(&mut delivery.origin) {
            Origin::None | Origin::Final => return Some(delivery),
            Origin::Provisional(firing) if firing.timing == Timing::Early && !firing.stored => {}
            Origin::Provisional(firing) => {
                if firing.spec.lateness > 0 {
                    self.events
                        .lags
                        .insert((firing.address.0.clone(), target.clone()), firing.lag());
                }
                if let (latest, false) = self.history_of(&firing).lanes.entry(target).or_default() {
                    *latest = firing.id.max(*latest);
                }
                let sender = std::mem::replace(&mut delivery.from, firing.address.clone());
                delivery.origin = Origin::Withheld(firing.clone(), sender);
                self.at_expiry(&firing, delivery);
            }
            Origin::Withheld(firing, sender) => {
                delivery.origin = Origin::Due(firing.clone(), sender);
                self.at_expiry(&firing, delivery);
            }
            Origin::Due(firing, from) => {
                let history = self.history_of(&firing);
                let (latest, added) = history.lanes.entry(target).or_default();
                if *latest == firing.id && history.contents == firing.contents {
                    *added = true;
                    return Some(Delivery { from, ..delivery });
                }
            }
        }
        None
    }

    fn history_of(&mut self, firing: &Firing) -> &mut History {
        let windows = self.windows.entry(firing.address.clone()).or_default();
        windows.histories.entry(firing.end).or_default()
    }

    fn at_expiry(&mut self, firing: &Firing, delivery: Delivery) {
        let (clock, due) = if firing.spec.processing_time {
            (Clock::Processing, firing.end.max(self.now))
        } else {
            (Clock::Event, END_OF_TIME.min(firing.end - 1 + firing.lag()))
        };
        self.schedule(clock, Timer { due, token: String::new(), delivery });
    }
}
