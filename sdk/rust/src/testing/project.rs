//! The topics and schedules of module.yaml. The weir command reads the file, so that tests and
//! servers agree on it.

use super::{Harness, Input, Outcome, http::split_target};
use crate::Result;
use serde_json::Value;
use std::collections::{HashMap, VecDeque};
use std::path::{Path, PathBuf};
use std::process::Command;

/// What the harness has read so far, as `weir test-inputs` prints it.
#[derive(Default)]
pub(super) struct Project {
    file: Option<PathBuf>,
    routes: HashMap<String, Vec<Value>>,
    runs: VecDeque<Value>,
}

impl Project {
    fn read(&self, flag: String) -> Result<Vec<Value>> {
        let file = self.file.as_ref().ok_or("call Harness::load first")?;
        let weir = std::env::var_os("WEIR_BIN").unwrap_or("weir".into());
        let output = Command::new(weir).arg("test-inputs").arg(file).arg(flag).output();
        let output = output
            .map_err(|e| format!("cannot run weir: {e}; put it on the PATH, or set WEIR_BIN"))?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned().into());
        }
        Ok(serde_json::from_slice(&output.stdout)?)
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn list(value: &Value) -> Vec<&str> {
    value.as_array().into_iter().flatten().map(text).collect()
}

impl Harness {
    /// Uses the topics and schedules of a module.yaml: [`produce`](Self::produce) follows its
    /// routes, and [`advance`](Self::advance) runs the schedules that fall due from now on. Targets
    /// in other modules are skipped, and expressions and formats are not applied.
    ///
    /// The weir command reads the file. It must be on the PATH, or named by the variable WEIR_BIN.
    pub fn load(&mut self, file: impl AsRef<Path>) -> Result<()> {
        self.project = Project { file: Some(std::path::absolute(file)?), ..Project::default() };
        self.project.runs = self.project.read(format!("--after={}", self.now))?.into();
        Ok(())
    }

    /// Passes a record to the steps and targets that module.yaml lists for a topic.
    pub fn produce(
        &mut self,
        topic: &str,
        key: impl AsRef<[u8]>,
        record: Input,
    ) -> Result<Outcome> {
        if !self.project.routes.contains_key(topic) {
            let mut routes = self.project.read(format!("--topic={topic}"))?;
            routes.retain(|r| !list(&r["steps"]).is_empty() || !self.own_targets(r).is_empty());
            self.project.routes.insert(topic.to_owned(), routes);
        }
        let routes = self.project.routes[topic].clone();
        if routes.is_empty() {
            return Err(
                format!("no ingress sends topic {topic} to a function of this module").into()
            );
        }
        routes.iter().try_fold(Outcome::default(), |outcome, route| {
            self.follow_route(route, key.as_ref(), record.clone(), outcome)
        })
    }

    /// Moves the clock to each run that is due by a time, and delivers it.
    pub(super) fn run_schedules(&mut self, until: i64) -> Result<Outcome> {
        let mut outcome = Outcome::default();
        let due = |run: &Value| run["time"].as_i64().filter(|&time| time <= until);
        while let Some(time) = self.project.runs.front().and_then(due) {
            outcome = self.resume(VecDeque::new(), time, outcome)?;
            let run = self.project.runs.pop_front().unwrap_or_default();
            if self.project.runs.is_empty() {
                self.project.runs = self.project.read(format!("--after={time}"))?.into();
            }
            let starts = self.find(text(&run["targets"][0])).is_some_and(|f| f.workflow.is_some());
            let key = text(&run[if starts { "workflowKey" } else { "key" }]);
            outcome =
                self.follow_route(&run, key.as_bytes(), Input::new(text(&run["value"]))?, outcome)?;
        }
        Ok(outcome)
    }

    fn own_targets<'a>(&self, route: &'a Value) -> Vec<&'a str> {
        let mut targets = list(&route["targets"]);
        targets.retain(|target| self.find(split_target(target).0).is_some());
        targets
    }

    fn follow_route(
        &mut self,
        route: &Value,
        key: &[u8],
        record: Input,
        outcome: Outcome,
    ) -> Result<Outcome> {
        let record = record.routed(text(&route["topic"]), text(&route["valueType"]));
        let (steps, collected) = (list(&route["steps"]), outcome.collected.len());
        let mut outcome = self.run_chain(&steps, &self.own_targets(route), key, record, outcome)?;
        if steps.is_empty() {
            outcome.collected.truncate(collected);
        }
        Ok(outcome)
    }
}
