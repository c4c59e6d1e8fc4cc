//! Makes a window add the final result of another once. The server's rules are in
//! sdk/window/chain.go.

use super::ops::Op;
use super::{Address, Delivery, Harness, http::split_target, windows::delay};
use crate::state::Kind;
use crate::{Result, Timing, Windows, wire};
use std::collections::{HashMap, HashSet};

/// The firing that has caused a message, and what has happened on the message's way.
#[derive(Clone, Debug)]
pub struct Mark {
    stage: Stage,
    from: String,
    /// How many more invocations may continue a pass.
    hops: u8,
    /// Why a window cannot add the message.
    obstacle: Option<String>,
    /// The pass runs without tainted state, only to find a window that must refuse it.
    probe: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    Preview,
    PassPreview,
    Pass,
    /// The on-time firing that replaces previews.
    Result,
    /// The only firing, or the call of the final callback.
    Final,
}

#[derive(Clone, Copy, PartialEq)]
enum Route {
    Nowhere,
    Output,
    Function,
    Window,
    Workflow,
    Service,
}

#[derive(Default)]
pub struct Chains {
    /// The window functions, each with an address whose state depends on its previews.
    tainted: HashSet<(String, Address)>,
    /// The window that a function has fed, by upstream window and function.
    leads: HashMap<(String, String), String>,
    /// The marks for the messages of workflows that have received a preview.
    pub workflows: HashMap<String, Mark>,
}

impl Mark {
    pub fn last(from: &str) -> Self {
        Self { stage: Stage::Final, from: from.to_owned(), hops: 32, obstacle: None, probe: false }
    }

    /// Fails the start of a run that has another input, if this firing may replace another.
    pub fn refuse_start(&self, workflow: &str) -> Result<()> {
        let Self { stage: Stage::PassPreview | Stage::Result, from, .. } = self else {
            return Ok(());
        };
        let why = "the key already has a run with another input, such as an earlier firing";
        let fix = format!("start it from the final callback of {from} instead of fire");
        Err(format!("{workflow} cannot start with this result of {from}: {why}; {fix}").into())
    }

    pub fn is_pass(&self) -> bool {
        self.stage == Stage::Pass
    }

    fn previews(&self) -> bool {
        matches!(self.stage, Stage::Preview | Stage::PassPreview)
    }

    fn obstruct(&mut self, why: &str) {
        if self.obstacle.is_none() {
            let fix = format!("send the result from the on_final callback of {}", self.from);
            (self.obstacle, self.hops) = (Some(format!("{why}; {fix}")), self.hops.min(4));
        }
    }

    /// Fails if a window must not add the message.
    pub fn admit(&self, to: &str) -> Result<()> {
        let Some(why) = &self.obstacle else { return Ok(()) };
        Err(format!("{to} cannot add this result of {} exactly once: {why}", self.from).into())
    }
}

impl Delivery {
    /// Returns the same message, for which no caller waits.
    pub(super) fn copy(&self) -> Self {
        let (from, to, input) = (self.from.clone(), self.to.clone(), self.input.clone());
        let (mark, order) = (self.mark.clone(), self.order.clone());
        Self { from, to, input, time: self.time, mark, order, ..Self::default() }
    }
}

impl Harness {
    /// Returns the mark for a firing in edition 2. A pass has no timing, and no mark either if it
    /// cannot lead to another window.
    pub(super) fn mark(&self, from: &str, spec: &Windows, timing: Option<Timing>) -> Option<Mark> {
        let alone = self.has_one_window();
        let stage = match timing {
            _ if !self.module.edition.counts_firings_once() => return None,
            None if alone => return None,
            None => Stage::Pass,
            _ if spec.lateness > 0 => Stage::PassPreview,
            Some(Timing::Early) => Stage::Preview,
            _ if spec.early > 0 => Stage::Result,
            _ => Stage::Final,
        };
        let obstacle = (alone && stage == Stage::PassPreview).then(|| {
            "a window cannot wait for its own allowed lateness; \
             send the result to a separate window function that is registered later"
                .to_owned()
        });
        Some(Mark { stage, obstacle, ..Mark::last(from) })
    }

    fn has_one_window(&self) -> bool {
        self.module.functions.iter().filter(|f| f.windows.is_some()).count() == 1
    }

    /// Names the state that a message can change. The keys of a function with shared state count
    /// as one.
    fn taint_of(&self, mark: &Mark, to: &Address) -> (String, Address) {
        let shares = self.find(&to.0).is_some_and(|function| {
            function.maps.iter().any(|spec| matches!(spec.kind, Kind::Broadcast(_)))
        });
        (mark.from.clone(), (to.0.clone(), if shares { Vec::new() } else { to.1.clone() }))
    }

    /// Reports whether a message belongs to a probe that must not see the state of its address.
    pub(super) fn blank(&self, mark: Option<&Mark>, to: &Address) -> bool {
        mark.is_some_and(|mark| {
            mark.probe && self.chains.tainted.contains(&self.taint_of(mark, to))
        })
    }

    /// Returns the report or probe for a final result that tainted state may have kept from a
    /// window. `copy` is the delivery before it was routed to `to`.
    pub(super) fn account(&self, mut copy: Delivery, to: &Address, ops: &[Op]) -> Option<Delivery> {
        let mark = copy.mark.as_mut()?;
        let routes = Vec::from_iter(ops.iter().map(|op| self.route_of(op)));
        if !matches!(mark.stage, Stage::Pass | Stage::Result)
            || mark.obstacle.is_some()
            || routes.contains(&Route::Window)
            || !self.chains.tainted.contains(&self.taint_of(mark, to))
        {
            return None;
        }
        let why = format!("{} has changed its state for a firing that was not final", to.0);
        let ends = routes.iter().all(|route| matches!(route, Route::Nowhere | Route::Output));
        match self.chains.leads.get(&(mark.from.clone(), to.0.clone())) {
            Some(window) if ends => {
                mark.obstruct(&format!("{why}, and has not passed the final value on"));
                copy.to.0.clone_from(window);
            }
            _ if self.has_one_window() => return None,
            _ => {
                (mark.stage, mark.hops, mark.probe) = (Stage::Pass, 4, true);
                mark.obstruct(&format!("{why}, and would send this value without that state"));
            }
        }
        Some(copy)
    }

    fn route_of(&self, op: &Op) -> Route {
        let (name, handler, _) = split_target(&op.output.target);
        match (op.kind, self.find(name)) {
            (wire::SEND | wire::LATER | wire::AT, target) => match target {
                Some(f) if f.windows.is_some() && handler.is_empty() => Route::Window,
                Some(f) if f.workflow.is_some() => Route::Workflow,
                Some(_) => Route::Function,
                None => Route::Service,
            },
            (wire::REQUEST, _) => Route::Service,
            (wire::STAMP | wire::REPLY | wire::RESPOND | wire::HOLD, _) => Route::Nowhere,
            _ => Route::Output,
        }
    }

    /// Updates the mark of an invocation, and returns whether to discard its state writes.
    pub(super) fn decide(
        &mut self,
        mark: &mut Mark,
        to: &Address,
        ops: &[Op],
        wrote: bool,
    ) -> Result<bool> {
        let by = to.0.as_str();
        let routes = Vec::from_iter(ops.iter().map(|op| self.route_of(op)));
        let (feeds, id) = (routes.contains(&Route::Window), self.taint_of(mark, to));
        let by_state = format!("{by} has changed its state for a firing that was not final");
        if self.chains.tainted.contains(&id) && matches!(mark.stage, Stage::Pass | Stage::Result) {
            mark.obstruct(&by_state);
        }
        let clear = mark.obstacle.is_none();
        if mark.is_pass() && mark.hops == 0 && clear && routes.contains(&Route::Function) {
            return Err("a window's result has passed through 32 invocations, and may be in a \
                        loop; send it from the window's on_final callback"
                .into());
        }
        let only_feeds = routes.iter().all(|route| matches!(route, Route::Window | Route::Nowhere));
        let discards = match mark.is_pass() {
            true => !(clear && feeds),
            false => mark.previews() && clear && feeds && only_feeds,
        };
        if wrote
            && !mark.probe
            && if mark.is_pass() { discards } else { mark.previews() && !discards }
        {
            self.chains.tainted.insert(id);
            mark.obstruct(&by_state);
        }
        let fed = routes.iter().position(|route| *route == Route::Window);
        if let Some(op) = fed.filter(|_| mark.stage != Stage::Final).map(|i| &ops[i]) {
            self.chains.leads.insert((mark.from.clone(), by.to_owned()), op.output.target.clone());
        }
        let spec = self.find(&mark.from).and_then(|function| function.windows);
        if let Some(spec) = spec.filter(|_| matches!(mark.stage, Stage::Pass | Stage::PassPreview))
        {
            for (op, _) in ops.iter().zip(routes).filter(|(_, route)| *route == Route::Window) {
                for to in [by, &op.output.target] {
                    let lag = spec.lateness + delay(&spec);
                    self.events.lags.insert((mark.from.clone(), to.to_owned()), lag);
                }
            }
        }
        Ok(discards)
    }

    /// Returns the mark for the message of an op, or `None` if the op is dropped.
    pub(super) fn follow(&self, mark: &Mark, op: &mut Op, by: &str) -> Option<Mark> {
        let (mut next, pass) = (mark.clone(), mark.is_pass());
        let is_timer = matches!(op.kind, wire::LATER | wire::AT);
        match self.route_of(op) {
            Route::Window if pass => next.stage = Stage::Result,
            Route::Window if mark.previews() && mark.obstacle.is_none() => return None,
            Route::Window | Route::Nowhere => {}
            route if pass && (route != Route::Function || mark.hops == 0) => return None,
            Route::Service if mark.stage == Stage::PassPreview => next.obstruct(&format!(
                "it passes through a service call at {by}, which cannot be repeated"
            )),
            _ if is_timer && !op.output.topic.is_empty() && (pass || mark.previews()) => {
                next.obstruct(&format!("{by} passes it through a timer with a token"));
                if pass {
                    op.output.topic.clear(); // or it would replace a real timer
                }
            }
            _ => {}
        }
        Some(Mark { hops: next.hops.saturating_sub(1), ..next })
    }

    /// Records a message for a workflow. A run combines its inputs, and cannot pass their marks on.
    pub(super) fn enter_workflow(&mut self, workflow: &str, mark: Option<&Mark>) {
        if let Some(mark) = mark.filter(|mark| mark.previews() || mark.obstacle.is_some()) {
            let mut next = Mark::last(&mark.from);
            next.obstruct(&format!("the workflow {workflow} has received an early or late firing"));
            self.chains.workflows.insert(workflow.to_owned(), next);
        }
    }

    /// Reports whether a failure matters. That of a pass does only if it may lead to a window.
    pub(super) fn reports(&self, mark: Option<&Mark>) -> bool {
        let feeds = |from| self.events.lags.keys().any(|(upstream, _)| upstream == from);
        mark.is_none_or(|mark| !mark.is_pass() || !mark.probe && feeds(&mark.from))
    }
}
