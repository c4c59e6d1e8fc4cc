//! Makes a window add only the last firing of another, as the server does.

use super::event_time::Clock;
use super::{Address, Delivery, Harness, Timer};
use crate::{Timing, Windows, event_time::END_OF_TIME};

/// The firing that has caused a message.
#[derive(Clone, Debug, Default)]
pub enum Origin {
    /// No firing, or one in edition 1.
    #[default]
    None,
    /// The last firing of its window.
    Final,
    /// An early firing, which windows ignore.
    Preview,
    /// One that a late message may still replace.
    Provisional(Firing),
    /// The same, in the timer for the end of the allowed lateness. It has the message's sender.
    Withheld(Firing, Address),
}

#[derive(Clone, Debug)]
pub struct Firing {
    address: Address,
    end: i64,
    /// The time from the window's last millisecond to its expiry.
    lag: i64,
    id: u64,
}

impl Harness {
    /// Returns the origin for the firing that runs next.
    pub(super) fn begin_firing(
        &mut self,
        spec: &Windows,
        address: &Address,
        end: i64,
        timing: Timing,
    ) -> Origin {
        match timing {
            _ if !self.module.edition.counts_firings_once() => Origin::None,
            Timing::Early => Origin::Preview,
            _ if spec.lateness == 0 => Origin::Final,
            _ => {
                let (id, lag) = (self.invocations, spec.lateness + super::windows::delay(spec));
                self.windows.entry(address.clone()).or_default().last_firings.insert(end, id);
                Origin::Provisional(Firing { address: address.clone(), end, lag, id })
            }
        }
    }

    /// Returns a message for a window, unless the window must not add it now.
    pub(super) fn admit(&mut self, mut delivery: Delivery) -> Option<Delivery> {
        match std::mem::take(&mut delivery.origin) {
            Origin::None | Origin::Final => Some(delivery),
            Origin::Preview => None,
            Origin::Provisional(firing) => {
                let due = END_OF_TIME.min(firing.end - 1 + firing.lag);
                self.events
                    .lags
                    .insert((firing.address.0.clone(), delivery.to.0.clone()), firing.lag);
                let sender = std::mem::replace(&mut delivery.from, firing.address.clone());
                delivery.origin = Origin::Withheld(firing, sender);
                self.schedule(Clock::Event, Timer { due, token: String::new(), delivery });
                None
            }
            Origin::Withheld(firing, from) => {
                let last = self.windows[&firing.address].last_firings.get(&firing.end);
                (last == Some(&firing.id)).then_some(Delivery { from, ..delivery })
            }
        }
    }
}
