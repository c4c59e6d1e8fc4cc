package functions

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	// maxFunctions bounds the function types of a job, so that dictionaries have room for many versions.
	maxFunctions = 1024
	// maxStates bounds the states of one function type: all of them travel with every batch of its messages.
	maxStates = 64
	// maxExpiryMillis is ten years, as the delay of a message: what is above is a mistake in a unit.
	maxExpiryMillis = 10 * 365 * 24 * 3600 * 1000
)

// checkDescriptions checks what modules say of themselves, and then the job against all of them together. It waits until
// every module is described: a target may belong to the one that is not.
func (j *Job) checkDescriptions(f *findings) {
	j.Workflows.check(f)
	owners := map[TypeName]int{}
	complete := len(j.Modules) > 0
	for i := range j.Modules {
		if j.Modules[i].Description == nil {
			complete = false
			continue
		}
		if !j.Modules[i].Remote() {
			j.checkDescription(f, i, owners)
		}
	}
	if len(owners) > maxFunctions {
		f.add("modules", "split the job", "the modules have %d function types; the limit is %d", len(owners), maxFunctions)
	}
	if !complete {
		return
	}
	var names []string
	for t := range owners {
		names = append(names, t.String())
	}
	specs := j.functionSpecs()
	targets, targetNames := maps.Clone(specs), slices.Clone(names)
	for e, function := range j.DescribedFunctions {
		targets[function.Type], targetNames = e.Types.Spec(function), append(targetNames, function.Type.String())
	}
	j.checkTargets(f, targets, targetNames)
	j.checkNamedTargets(f, targets)
	j.checkPolicyTargets(f, targets, targetNames)
	j.checkHistoryTargets(f, targets, targetNames)
	j.checkSteps(f, specs)
	j.checkScheduledRuns(f, specs)
	j.checkEventTimeOrder(f, specs)
	j.checkOrdered(f, specs)
	j.checkShared(f)
	for i := range j.Modules {
		j.checkIngressNames(f, i)
		j.checkEgressNames(f, i)
		for name := range j.Modules[i].Overrides {
			t, err := ParseTypeName(name)
			if owner, known := owners[t]; err == nil && (!known || owner != i) {
				f.add(fmt.Sprintf("modules[%d].overrides[%s]", i, name), didYouMean(name, names),
					"module %s has no function %s to override", j.Modules[i].File, name)
			}
		}
	}
}

func (j *Job) checkDescription(f *findings, i int, owners map[TypeName]int) {
	m, path := &j.Modules[i], fmt.Sprintf("modules[%d]", i)
	if len(m.Description.Functions) == 0 {
		f.add(path, "register a function in it, such as weir.Handle(\"example/counter\", …)", "module %s has no function", m.File)
	}
	for k := range m.Description.Functions {
		spec := &m.Description.Functions[k]
		if !checkType(f, path, spec.Type) {
			continue
		}
		if first, twice := owners[spec.Type]; twice {
			f.add(path, "register each function type only once", "function %s of module %s is also in module %s",
				spec.Type, m.File, j.Modules[first].File)
			continue
		}
		owners[spec.Type] = i
		checkStates(f, path, spec)
		checkWindows(f, path, spec)
		checkHandlers(f, path, spec)
		checkWorkflow(f, path, spec)
	}
	j.checkRequirements(f, path, m)
	for _, topic := range m.Description.Ingresses {
		checkTopic(f, path, topic)
	}
	for _, id := range m.Description.Egresses {
		checkID(f, path, "egress", id)
	}
}

func checkStates(f *findings, path string, spec *FunctionSpec) {
	if len(spec.States) > maxStates {
		f.add(path, "combine several values into one state", "function %s has %d states; the limit is %d", spec.Type, len(spec.States), maxStates)
	}
	seen := map[string]bool{}
	for _, state := range spec.States {
		name, _, _ := strings.Cut(state.Name, ":")
		if err := checkName(name); err != nil {
			f.add(path, "", "state %q of function %s: %v", state.Name, spec.Type, err)
		}
		if state.Type == "" || len(state.Type) > maxNameBytes {
			f.add(path, "", "state %q of function %s has a type of %d bytes; it must have 1 to %d", state.Name, spec.Type, len(state.Type), maxNameBytes)
		}
		checkExpiry(f, path, spec, &state)
		checkMap(f, path, spec, &state)
		checkFormer(f, path, spec, &state)
		checkInto(f, path, spec, &state)
		if seen[state.Name] {
			f.add(path, "declare it once", "state %q of function %s is declared twice", state.Name, spec.Type)
		}
		seen[state.Name] = true
	}
	for _, name := range spec.Moves {
		if !seen[name] {
			f.add(path, "declare the state", "function %s moves values of state %q, which it does not declare", spec.Type, name)
		}
	}
}

func checkExpiry(f *findings, path string, spec *FunctionSpec, state *StateSpec) {
	e := state.Expires
	if e == nil {
		return
	}
	if e.After != AfterWrite && e.After != AfterUse {
		f.add(path, "", "state %q of function %s expires after %q; want %q or %q", state.Name, spec.Type, e.After, AfterWrite, AfterUse)
	}
	if e.Millis < 1 || e.Millis > maxExpiryMillis {
		f.add(path, "omit the time to live to keep values forever", "state %q of function %s has a time to live of %d ms; it must be 1 ms to ten years",
			state.Name, spec.Type, e.Millis)
	}
}

func checkMap(f *findings, path string, spec *FunctionSpec, state *StateSpec) {
	key, value, ok := state.Map()
	if !ok {
		if strings.Contains(state.Type, "[") && !Aggregated(state.Type) {
			f.add(path, "give its codec a name without [", "state %q of function %s is %s, which is not a known kind of state", state.Name, spec.Type, state.Type)
		}
		return
	}
	if key != "string" && key != "int64" && key != List || value == "" {
		f.add(path, "", "state %q of function %s is %s; map keys must be string or int64, and maps and lists need a value type", state.Name, spec.Type, state.Type)
	}
	switch {
	case state.Expires == nil:
	case state.Shared():
		f.add(path, "store a timestamp in each entry and delete expired entries yourself", "state %q of function %s is %s, but shared state cannot have a time to live",
			state.Name, spec.Type, state.Type)
	case state.Expires.After == AfterUse && key == List:
		f.add(path, "use expiry after write, or a map", "state %q of function %s is %s, but list entries cannot expire after use",
			state.Name, spec.Type, state.Type)
	}
}

func (j *Job) checkTargets(f *findings, specs map[TypeName]*FunctionSpec, names []string) {
	check := func(path string, target TypeName) {
		if spec := specs[target]; spec != nil && spec.Step {
			f.add(path, "list it under the steps of an ingress in module.yaml", "%s is a step, not a function", target)
		} else if spec == nil && !j.mayHaveFunction(target) {
			f.add(path, didYouMean(target.String(), names), "no module has function %s", target)
		}
	}
	for i := range j.Webhooks {
		check(fmt.Sprintf("webhooks[%d].target", i), j.Webhooks[i].Target)
	}
	for i := range j.Schedules {
		check(fmt.Sprintf("schedules[%d].target", i), j.Schedules[i].Target)
	}
	for i := range j.Ingresses {
		for k := range j.Ingresses[i].Topics {
			for n, target := range j.Ingresses[i].Topics[k].Targets {
				check(fmt.Sprintf("ingresses[%d].topics[%d].targets[%d]", i, k, n), target)
			}
		}
	}
}

// checkIngressNames refuses a module that names a topic which the job does not read: its functions would wait for ever. The id of an
// ingress will do, as that of an egress does, so that a topic may have another name than the module knows.
func (j *Job) checkIngressNames(f *findings, i int) {
	m := &j.Modules[i]
	for _, topic := range m.Description.Ingresses {
		if slices.ContainsFunc(j.Ingresses, func(in Ingress) bool { return in.ID == topic || in.reads(topic) }) {
			continue
		}
		var targets []string
		for k := range m.Description.Functions {
			if spec := &m.Description.Functions[k]; slices.Contains(spec.Ingress, topic) {
				targets = append(targets, spec.Type.String())
			}
		}
		f.add(fmt.Sprintf("modules[%d]", i), fmt.Sprintf("add a document with kind %s and spec: {id: %s, address: …, topics: [{topic: %[2]s, targets: [%s]}]}, "+
			"or remove the topic from the module", kindKafkaIngress, topic, strings.Join(targets, ", ")),
			"module %s reads topic %q, which no ingress lists", m.File, topic)
	}
}

// reads says whether records of a topic come through the ingress.
func (in *Ingress) reads(topic string) bool {
	return slices.ContainsFunc(in.Topics, func(t IngressTopic) bool {
		if t.Pattern == "" {
			return t.Topic == topic
		}
		matches, err := regexp.MatchString("^(?:"+t.Pattern+")$", topic)
		return err == nil && matches // a pattern that cannot be read is refused where it stands
	})
}

func (j *Job) checkEgressNames(f *findings, i int) {
	var ids []string
	for k := range j.Egresses {
		ids = append(ids, j.Egresses[k].ID)
	}
	m := &j.Modules[i]
	for _, id := range m.Description.Egresses {
		if !slices.Contains(ids, id) {
			fix := didYouMean(id, ids)
			if fix == "" {
				fix = fmt.Sprintf("add a document with kind %s and spec: {id: %s, address: …}", kindKafkaEgress, id)
			}
			f.add(fmt.Sprintf("modules[%d]", i), fix, "module %s writes to egress %q, which is not declared", m.File, id)
		}
	}
}

// FromDescription makes the job of a lone module, with every default: the topics and egresses that the module names, on
// the cluster at this address (EmbeddedCluster for the broker of weir dev, where they are created). Each egress name is
// also its topic. The error is a *ParseError.
func FromDescription(name string, d *Description, cluster string) (*Job, error) {
	p := &parsing{found: findings{source: newSource("")}, job: &Job{}}
	p.parseJobSpec(value{p: p}.object())
	j := p.job
	j.Name = name
	j.Modules = []Module{{File: name + ".wasm", Memory: defaultMemory, Time: defaultTime, Retry: defaultRetry, Description: d}}
	create := 0
	if cluster == EmbeddedCluster {
		create = createdPartitions
	}
	for _, topic := range d.Ingresses {
		in := Ingress{
			ID: topic, Cluster: Cluster{Address: cluster}, Start: Start{Type: earliest, Reset: earliest},
			Topics: []IngressTopic{{Topic: topic, Create: create}},
			Invalid: Invalid{
				NoKey: InvalidDeadLetter, Tombstone: InvalidDeadLetter, Oversize: InvalidDeadLetter, MaxBytes: defaultMaxRecordBytes,
			},
		}
		for i := range d.Functions {
			if slices.Contains(d.Functions[i].Ingress, topic) {
				in.Topics[0].Targets = append(in.Topics[0].Targets, d.Functions[i].Type)
			}
		}
		j.Ingresses = append(j.Ingresses, in)
	}
	for _, id := range d.Egresses {
		out := Egress{
			ID: id, Cluster: Cluster{Address: cluster}, Create: create, Compression: defaultCompression, TxnTimeout: defaultTxnTimeout,
		}
		out.fillTopics()
		j.Egresses = append(j.Egresses, out)
	}
	j.fillNames()
	if err := j.Validate(); err != nil {
		return nil, err
	}
	return j, nil
}
