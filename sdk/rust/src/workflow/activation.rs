//! Registers workflows, and keeps their active runs in memory so that they need no replay.

use super::record::{self, Record};
use super::run::{Program, Run};
use super::{Workflow, ending, handlers};
use crate::wire::Reader;
use crate::{Context, Decode, Encode, Function, Module, Result};
use std::{cell::RefCell, collections::BTreeMap, mem::take, rc::Rc};

// The limits of each of the cache's two generations.
const MAX_RUNS: usize = 1024;
const MAX_BYTES: usize = 2 << 20;

/// Set in the even token of a reader, which is the copy of a run that answers queries.
const READER: i64 = 1 << 52;

/// The code and the cached runs of one workflow type.
#[derive(Default)]
pub struct Versions {
    pub programs: BTreeMap<u32, Program>,
    cache: RefCell<Cache>,
}

/// A token and a key.
type RunId = (i64, Vec<u8>);

/// If the young generation is full, it replaces the old one.
#[derive(Default)]
struct Cache {
    young: BTreeMap<RunId, Run>,
    young_bytes: usize,
    old: BTreeMap<RunId, Run>,
}

impl Cache {
    fn take(&mut self, id: &RunId) -> Option<Run> {
        let young = self.young.remove(id).inspect(|run| self.young_bytes -= run.bytes);
        young.or_else(|| self.old.remove(id))
    }

    fn store(&mut self, id: RunId, run: Run) {
        if self.young.len() >= MAX_RUNS || self.young_bytes > MAX_BYTES {
            *self = Self { old: take(&mut self.young), ..Self::default() };
        }
        self.young_bytes += run.bytes;
        self.young.insert(id, run);
    }
}

impl Versions {
    /// Returns the commands that follow from the events of an activation.
    fn activate(&self, ctx: &Context, activation: &[u8]) -> Result<Vec<u8>> {
        const DAMAGED: &str = "the message is not a workflow activation";
        let (mut input, mut out) = (Reader(activation), Vec::new());
        let header = input.header::<24>().ok_or(DAMAGED)?;
        let (id, version) = ((header.i64(0), ctx.key.to_vec()), header.u32(16) as u32);
        let unknown = || format!("workflow {} has no version {version}", ctx.function());
        let program = self.programs.get(&version).ok_or_else(unknown)?;
        let run = if id.0 == 0 { Some(Run::default()) } else { self.cache.borrow_mut().take(&id) };
        let Some(mut run) = run else {
            Record::new(record::MISS).write(&mut out);
            return Ok(out);
        };
        let is_reader = header.i64(8) & (READER | 1) == READER;
        while !input.0.is_empty() {
            let event = Record::read(&mut input).ok_or(DAMAGED)?;
            if run.turn(ctx, program, event, &mut out)? && !is_reader {
                return Ok(out);
            }
        }
        self.cache.borrow_mut().store((header.i64(8), id.1), run);
        Ok(out)
    }
}

fn handle(ctx: &Context, (): ()) -> Result<()> {
    let versions = ctx.function.workflow.as_ref().ok_or("the function is not a workflow")?;
    ctx.reply(versions.activate(ctx, ctx.payload().bytes)?)
}

impl Module {
    /// Registers an async function as version 1 of the workflow type `namespace/name`.
    ///
    /// A [terminal](Error::terminal) error or the error of a step fails the run. Any other error,
    /// or a panic, pauses it, so that it can be resumed after a fix.
    ///
    /// # Panics
    ///
    /// If the name is malformed or already registered.
    #[track_caller]
    pub fn workflow<T: Decode + 'static, R: Encode + 'static>(
        &mut self,
        name: &str,
        body: impl AsyncFn(Workflow, T) -> Result<R> + 'static,
    ) -> &mut Function {
        self.workflow_version(name, 1, body)
    }

    /// Like [`workflow`](Self::workflow), for one of several versions. A run keeps the version that
    /// it started with, and new runs get the highest.
    #[track_caller]
    pub fn workflow_version<T: Decode + 'static, R: Encode + 'static>(
        &mut self,
        name: &str,
        version: u32,
        body: impl AsyncFn(Workflow, T) -> Result<R> + 'static,
    ) -> &mut Function {
        assert!(!name.contains('#'), "workflow {name:?}: want namespace/name, without a handler");
        assert!((1..1 << 31).contains(&version), "the version of {name} must be 1 to 2147483647");
        if self.functions.iter().all(|function| function.name != name) {
            self.function(name, handle).workflow = Some(Versions::default());
        }
        let function = self.find_or_add(name);
        let Some(versions) = &mut function.workflow else {
            panic!("{name} is already registered as a function");
        };
        let earlier = versions.programs.insert(version, program(Rc::new(body)));
        assert!(earlier.is_none(), "version {version} of {name} is already registered");
        function
    }
}

fn program<T: Decode + 'static, R: Encode + 'static>(
    body: Rc<impl AsyncFn(Workflow, T) -> Result<R> + 'static>,
) -> Program {
    Box::new(move |wf, start| {
        let (body, input) = (body.clone(), handlers::input(&wf, start));
        // A JSON input need not implement `Serialize`. Without an echo, the host tests each field.
        let whole = !T::HAS_FIELDS && size_of::<T>() > 0;
        let echo = (start.flags & record::ECHO != 0)
            .then(|| if whole { start.value.clone() } else { Vec::new() });
        Box::pin(async move {
            let result = match (input, echo) {
                (Err(error), _) => Err(error),
                (Ok(_), Some(value)) => Ok(Record { value, ..Record::new(record::RETURN) }),
                (Ok(input), None) => {
                    (*body)(wf.clone(), input).await.and_then(|output| Record::reply(&output))
                }
            };
            ending::body_ended(&wf.0, result)
        })
    })
}
