//! The order in which the harness delivers the messages and timers of ordered functions.

use super::chain::Mark;
use super::event_time::{Clock, NO_WATERMARK};
use super::{Address, Delivery, Harness, Timer, http::split_target};
use crate::event_time::END_OF_TIME;
use crate::{Result, wire};

/// Where a message comes from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A topic, partition and offset.
    Record(Vec<u8>, i32, i64),
    Function(Address),
    Request,
}

/// Breaks ties between equal times.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The priority of the handler, and the origins.
    Message(usize, Vec<Origin>),
    /// The token, if the timer belongs to an ordered function.
    Timer(String),
}

/// When an ordered function receives a delivery.
#[derive(Clone, Copy, Debug, Default)]
pub enum Turn {
    #[default]
    AtOnce,
    /// It has to wait for the watermark.
    Waits,
    /// It has waited, with this priority.
    Waited(usize),
    OwnTimer,
}

/// What an ordered function needs to know about a delivery.
#[derive(Clone, Debug, Default)]
pub struct Order {
    pub turn: Turn,
    /// The record or sender. After a stateless sender come the origins of its own message.
    origins: Vec<Origin>,
    /// Replaces the function's watermark for an item in order, and for its messages to itself.
    watermark: Option<i64>,
}

impl Order {
    /// Returns the order of a record or a request.
    pub fn of(origin: Origin) -> Self {
        let turn = if origin == Origin::Request { Turn::AtOnce } else { Turn::Waits };
        Self { turn, origins: vec![origin], watermark: None }
    }
}

impl Delivery {
    /// Reports whether the delivery is for this function and key, with any handler.
    pub(super) fn is_for(&self, (function, key): &Address) -> bool {
        split_target(&self.to.0).0 == function && self.to.1 == *key
    }
}

impl Harness {
    fn is_ordered(&self, function: &str) -> bool {
        self.find(function).is_some_and(|function| function.ordered.is_some())
    }

    pub(super) fn rank(&self, Timer { token, delivery, .. }: &Timer) -> Rank {
        match delivery.order.turn {
            Turn::Waited(priority) => Rank::Message(priority, delivery.order.origins.clone()),
            _ if self.is_ordered(&delivery.from.0) => Rank::Timer(token.clone()),
            _ => Rank::Timer(String::new()),
        }
    }

    /// Sets the order of the message of an op, given that of the invocation's own message.
    pub(super) fn in_turn(&self, mut sent: Delivery, op: u8, cause: &Order) -> Delivery {
        let to_self = sent.is_for(&sent.from);
        sent.order.turn = match op {
            wire::AT if to_self => Turn::OwnTimer,
            _ if to_self || op == wire::LATER => Turn::AtOnce,
            _ => Turn::Waits,
        };
        sent.order.watermark = cause.watermark.filter(|_| to_self && op == wire::SEND);
        sent.order.origins = vec![Origin::Function(sent.from.clone())];
        let stateless = self.find(&sent.from.0).is_some_and(|f| {
            f.values.is_empty() && f.maps.is_empty() && f.ordered.is_none() && f.workflow.is_none()
        });
        if stateless && op == wire::SEND {
            sent.order.origins.extend_from_slice(&cause.origins);
        }
        sent
    }

    /// Returns the order of the results of a service call, if the module has an ordered function.
    pub(super) fn order_of_results(&self, caller: &Address, cause: &Order) -> Option<Order> {
        self.module.functions.iter().find(|function| function.ordered.is_some())?;
        let result = Delivery { from: caller.clone(), to: caller.clone(), ..Delivery::default() };
        Some(Order { watermark: None, ..self.in_turn(result, wire::SEND, cause).order })
    }

    /// Returns a delivery that runs now, or `None` if it now waits for the watermark. It fails if
    /// the function refuses the message as late.
    pub(super) fn admit(&mut self, mut delivery: Delivery) -> Result<Option<Delivery>> {
        let (name, handler, _) = split_target(&delivery.to.0);
        let spec = self.find(name).and_then(|function| function.ordered.as_ref());
        let Some(spec) = spec.filter(|_| !delivery.mark.as_ref().is_some_and(Mark::is_pass)) else {
            delivery.order.turn = Turn::AtOnce;
            return Ok(Some(delivery));
        };
        let (due, watermark) = (delivery.time, self.events.watermark(name).unwrap_or(NO_WATERMARK));
        match delivery.order.turn {
            Turn::Waits if due > watermark => {
                let priority = spec.priority.iter().take_while(|listed| *listed != handler).count();
                delivery.order.turn = Turn::Waited(priority);
                self.schedule(Clock::Event, Timer { due, token: String::new(), delivery });
                return Ok(None);
            }
            Turn::Waits if !spec.accept_late => {
                let why = format!("its event time {due} is not after the watermark {watermark}");
                let fix = "raise outOfOrderness, or add .accept_late()";
                return Err(format!("late message: {why} of {name}; {fix}").into());
            }
            Turn::Waits | Turn::AtOnce => return Ok(Some(delivery)),
            Turn::Waited(_) => delivery.order.watermark = Some(due - 1),
            Turn::OwnTimer => {
                let ended = watermark == END_OF_TIME && !self.events.has_waiting(&delivery.from);
                delivery.order.watermark = Some(if ended { END_OF_TIME } else { due });
            }
        }
        delivery.input = delivery.input.extend(wire::TAG_IN_ORDER, &[]);
        Ok(Some(delivery))
    }

    /// Returns the watermark that a delivery sees, if its function has one.
    pub(super) fn watermark_for(&self, function: &str, order: &Order) -> Option<i64> {
        order.watermark.or(self.events.watermark(function))
    }
}
