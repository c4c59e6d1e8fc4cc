//! Migrations of value states, with the stored form of the Go SDK.

use crate::state::Spec;
use crate::{Codec, Context, Function, Level, Result, State, ValueState, module::Handler};
use std::borrow::Borrow;

pub struct Migration {
    to: &'static Spec,
    from: &'static Spec,
    run: Handler,
}

impl Function {
    /// Lets the function use the state `to`, which earlier versions stored as `from`. The two must
    /// differ in name or type. Neither needs [`state`](Self::state).
    ///
    /// A key's value is converted before its next invocation, or by `weir state migrate`. If
    /// `convert` fails, so does the invocation, and the old value is kept.
    ///
    /// After a rollback, a key can have both forms. Its invocations then use the new one and log a
    /// warning. The old one is kept, unless a handler clears the state.
    ///
    /// # Panics
    ///
    /// If the states have the same name and type, or the migrations do not form a chain.
    #[track_caller]
    pub fn migrate<New: Codec<Value: Borrow<New::Ref>>, Old: Codec>(
        &mut self,
        to: &'static ValueState<New>,
        from: &'static ValueState<Old>,
        convert: impl Fn(Old::Value) -> Result<New::Value> + 'static,
    ) -> &mut Self {
        let (new, old) = (to.spec(), from.spec());
        assert!(
            new.id() != old.id(),
            "both states {:?} have the same type; give the new one another name",
            new.name
        );
        assert!(
            self.migrations.iter().all(|m| m.to != new && m.from != old)
                && self.sources(old).all(|source| source != new),
            "cannot migrate state {:?} to {:?}: migrations must form a chain, without forks or cycles",
            old.name,
            new.name
        );
        for spec in [new, old] {
            if !self.values.contains(&spec) {
                self.values.push(spec);
            }
        }
        let run: Handler = Box::new(move |ctx| {
            let value = from.get(ctx)?.map(&convert).transpose();
            let value = value.map_err(|e| format!("migration of {}", old.error(e)))?;
            value.iter().try_for_each(|value| to.set(ctx, value.borrow()))?;
            old.delete(ctx)
        });
        self.migrations.push(Migration { to: new, from: old, run });
        self
    }

    /// Iterates over the earlier forms of a state, newest first.
    pub(crate) fn sources(&self, state: &Spec) -> impl Iterator<Item = &'static Spec> {
        let source = |of: &Spec| self.migrations.iter().find(|m| m.to == of).map(|m| m.from);
        std::iter::successors(source(state), move |state| source(state))
    }

    pub(crate) fn migrates(&self, state: &Spec) -> bool {
        self.migrations.iter().any(|m| m.to == state || m.from == state)
    }

    /// Returns the name under which the host keeps a state. A former type is `NAME:TYPE`.
    pub(crate) fn stored_name(&self, state: &Spec) -> String {
        let (name, codec) = state.id();
        let retyped = self.migrations.iter().any(|m| m.from == state && m.to.name == name);
        if retyped { format!("{name}:{codec}") } else { name.to_owned() }
    }

    pub(crate) fn moves(&self) -> Vec<String> {
        self.migrations.iter().map(|m| self.stored_name(m.from)).collect()
    }

    #[inline]
    pub(crate) fn run_migrations(&self, ctx: &Context) -> Result<()> {
        let ends_chain = |m: &&Migration| self.migrations.iter().all(|next| next.from != m.to);
        self.migrations.iter().filter(ends_chain).try_for_each(|m| self.run_chain(ctx, m, None))
    }

    /// Runs a migration after those that lead to it, which may have been declared later. `later` is
    /// a later form of the state that has a value.
    fn run_chain(&self, ctx: &Context, last: &Migration, later: Option<&Spec>) -> Result<()> {
        let later = if last.to.exists(ctx)? { Some(last.to) } else { later };
        if let Some(earlier) = self.migrations.iter().find(|m| m.to == last.from) {
            self.run_chain(ctx, earlier, later)?;
        }
        if !last.from.exists(ctx)? {
            return Ok(());
        }
        let Some(later) = later else { return (last.run)(ctx) };
        let (old, later) = (self.stored_name(last.from), self.stored_name(later));
        let warning = format!(
            "state {old:?} is not migrated, because {later:?} has a value too; \
             both are kept unless the function deletes the state; see weir help state-migration"
        );
        ctx.log_at(Level::Warn, warning);
        Ok(())
    }
}
