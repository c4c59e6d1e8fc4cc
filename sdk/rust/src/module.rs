//! Registration of functions, and the description that the host reads.

use crate::named::{Settings, no_default};
use crate::state::{Kind, Spec};
use crate::{Context, Decode, Result, State, Windows};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The functions and egresses of a WASM module.
#[derive(Default)]
pub struct Module {
    pub(crate) functions: Vec<Function>,
    pub(crate) edition: crate::edition::Edition,
    egresses: BTreeSet<String>,
    pub(crate) services: BTreeSet<String>,
    pub(crate) settings: Settings,
    pub(crate) makes_ids: bool,
}

pub type Handler = Box<dyn Fn(&Context) -> Result<()>>;
type Check = fn(&Context) -> Result<()>;

/// A registered function type.
pub struct Function {
    pub(crate) name: String,
    pub(crate) handler: Handler,
    /// The access level of each handler, by name.
    pub(crate) access: BTreeMap<String, &'static str>,
    /// Each handler's check of a pending message. A later one replaces an earlier one of its name.
    pub(crate) checks: Vec<(String, Check, crate::shape::Describe)>,
    pub(crate) settings: Settings,
    pub(crate) values: Vec<&'static Spec>,
    /// Maps and lists, which the ABI numbers separately.
    pub(crate) maps: Vec<&'static Spec>,
    pub(crate) migrations: Vec<crate::migrate::Migration>,
    topics: BTreeSet<String>,
    /// The functions whose timers the watermark waits for, or `None` if there is no watermark.
    pub(crate) upstream: Option<Vec<String>>,
    pub(crate) ordered: Option<crate::event_time::Ordered>,
    pub(crate) step: bool,
    pub(crate) windows: Option<Windows>,
    /// The `window::Combine` of an aggregating window function.
    pub(crate) combine: Option<Box<dyn std::any::Any>>,
    pub(crate) workflow: Option<crate::workflow::Versions>,
}

impl Module {
    /// Registers a handler as the function type `namespace/name`.
    ///
    /// A name like `shop/order#cancel` registers a named handler. All handlers of a function type
    /// share its states, so declare each state once.
    ///
    /// # Panics
    ///
    /// If the name is malformed or already registered.
    #[track_caller]
    pub fn function<T: Decode>(
        &mut self,
        name: &str,
        handler: impl Fn(&Context, T) -> Result<()> + 'static,
    ) -> &mut Function {
        let (function, named) = name.split_once('#').unwrap_or((name, ""));
        assert!(
            function
                .split_once('/')
                .is_some_and(|(namespace, name)| is_name(namespace) && is_name(name))
                && (function == name || is_name(named)),
            "function {name:?}: want namespace/name, each of 1 to 255 letters, digits, '.', '_' and '-'"
        );
        let function = self.find_or_add(function);
        assert!(
            function.workflow.is_none(),
            "{} is already registered as a workflow",
            function.name
        );
        assert!(!function.access.contains_key(named), "{name} is already registered");
        function.add(named, handler)
    }

    pub(crate) fn find_or_add(&mut self, name: &str) -> &mut Function {
        if let Some(index) = self.functions.iter().position(|f| f.name == name) {
            return &mut self.functions[index];
        }
        let index = self.functions.len();
        self.functions.push(Function {
            name: name.to_owned(),
            handler: Box::new(no_default),
            access: BTreeMap::new(),
            checks: Vec::new(),
            settings: self.settings.clone(),
            values: Vec::new(),
            maps: Vec::new(),
            migrations: Vec::new(),
            topics: BTreeSet::new(),
            upstream: None,
            ordered: None,
            step: false,
            windows: None,
            combine: None,
            workflow: None,
        });
        &mut self.functions[index]
    }

    /// Declares an egress. Unless module.yaml configures it, it writes to the topic of that name.
    pub fn egress(&mut self, id: &str) -> &mut Self {
        self.egresses.insert(id.to_owned());
        self
    }

    /// Returns the JSON description that Weir reads when the module is deployed.
    pub fn describe(&self) -> String {
        let topics = BTreeSet::from_iter(self.functions.iter().flat_map(|f| &f.topics));
        let mut features = BTreeSet::from_iter(self.functions.iter().flat_map(Function::features));
        features.extend(self.edition.feature());
        features.extend(self.makes_ids.then_some("ids"));
        self.describe_http(json!({
            "abi": 1,
            "checksState": true,
            "echoesChecks": true,
            "reportsReads": true,
            "sdk": concat!("rust/", env!("CARGO_PKG_VERSION")),
            "functions": Value::from_iter(self.functions.iter().map(Function::describe)),
            "features": features,
            "ingresses": topics,
            "egresses": self.egresses,
        }))
        .to_string()
    }
}

pub fn is_name(name: &str) -> bool {
    (1..=255).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"._-".contains(&b))
}

impl Function {
    /// Lets the function use a state. Each function has its own data, even if they share a static.
    ///
    /// # Panics
    ///
    /// If the function already has a state with the same name.
    #[track_caller]
    pub fn state(&mut self, state: &'static impl State) -> &mut Self {
        let spec = state.spec();
        if self.migrates(spec) {
            return self;
        }
        let unique = self.states().all(|other| other.name != spec.name);
        assert!(unique, "{} has two states called {:?}", self.name, spec.name);
        match spec.kind {
            Kind::Value => self.values.push(spec),
            Kind::Map(_) | Kind::Broadcast(_) | Kind::List => self.maps.push(spec),
        }
        self
    }

    /// Routes a topic's records to the function, unless module.yaml configures the ingresses.
    pub fn ingress(&mut self, topic: &str) -> &mut Self {
        self.topics.insert(topic.to_owned());
        self
    }

    fn states(&self) -> impl Iterator<Item = &Spec> {
        self.values.iter().chain(&self.maps).copied()
    }

    fn describe(&self) -> Value {
        let states = Value::from_iter(self.states().map(|s| s.describe(&self.stored_name(s))));
        let mut description = json!({"type": self.name, "states": states, "ingress": self.topics});
        if !self.migrations.is_empty() {
            description["moves"] = self.moves().into();
        }
        for (index, map) in self.maps.iter().enumerate() {
            if let Some(next) = self.next_form(map) {
                description["states"][self.values.len() + index]["into"] =
                    self.stored_name(next).into();
            }
        }
        if let Some(upstream) = &self.upstream {
            description["eventTime"] = json!({"after": upstream});
        }
        if let Some(ordered) = &self.ordered {
            description["eventTime"]["ordered"] =
                json!({"priority": ordered.priority, "acceptLate": ordered.accept_late});
        }
        if let Some(workflow) = &self.workflow {
            description["workflow"] = json!({"versions": Vec::from_iter(workflow.programs.keys())});
        }
        if !self.access.contains_key("") {
            description["namedOnly"] = true.into();
        }
        if self.step {
            description["step"] = true.into();
        }
        if let Some((windows, index)) =
            self.windows.zip(self.states().position(|s| s.name == crate::window::STATE))
        {
            description["states"][index]["windows"] = windows.describe();
        }
        description
    }

    fn features(&self) -> impl Iterator<Item = &'static str> {
        [
            self.upstream.as_ref().map(|_| "event-time"),
            self.ordered.as_ref().map(|_| "ordered-messages"),
            self.workflow.as_ref().map(|_| "workflows"),
            self.workflow.as_ref().map(|_| "ordered-workflows"),
            self.step.then_some("steps"),
            self.maps.iter().any(|map| self.migrates(map)).then_some("collection-migrations"),
            self.windows.map(|_| "windows"),
            self.windows.and_then(|windows| windows.calendar).map(|_| "calendar-windows"),
            self.windows.filter(|windows| windows.has_final).map(|_| "window-final"),
        ]
        .into_iter()
        .flatten()
    }

    /// Returns the ABI index of a state.
    #[inline(always)]
    pub(crate) fn index(&self, spec: &Spec) -> Result<usize> {
        let states = if matches!(spec.kind, Kind::Value) { &self.values } else { &self.maps };
        match states.iter().position(|&other| std::ptr::eq(other, spec)) {
            Some(index) => Ok(index),
            None => self.index_by_value(states, spec),
        }
    }

    /// Finds a state that is declared with `const`, and so has no fixed address.
    #[cold]
    fn index_by_value(&self, states: &[&Spec], spec: &Spec) -> Result<usize> {
        states.iter().position(|&other| other == spec).ok_or_else(|| {
            spec.error(format_args!("{} does not declare it; register it with .state()", self.name))
        })
    }
}
