package functions

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// SpreadTasks gives each TaskManager as many of a job's tasks as any other, as far as there is room.
	SpreadTasks = "spread"
	// PackTasks fills one TaskManager after the other.
	PackTasks = "pack"

	// DefaultSlotGroup is that of jobs which name none.
	DefaultSlotGroup = "default"

	// maxLabels bounds the labels of a TaskManager, which each of its heartbeats carries, and those that a job asks for.
	maxLabels = 32
)

// Placement says which TaskManagers of a cluster run a job's tasks. An empty field stands for its default: jobs that are stored may
// be of a release without any of this.
type Placement struct {
	Labels     Labels `json:"labels,omitempty"`     // a TaskManager needs to have all of them
	Strategy   string `json:"strategy,omitempty"`   // SpreadTasks or PackTasks; the former
	SpreadOver string `json:"spreadOver,omitempty"` // name of a label: tasks are spread over its values first
	SlotGroup  string `json:"slotGroup,omitempty"`  // its jobs share TaskManagers with one another and with no other's; DefaultSlotGroup
	// PerTask is what a TaskManager needs to have free for each task beside a slot; nothing.
	PerTask Resources `json:"perTask,omitzero"`
}

// Group is the slot group of the job.
func (p *Placement) Group() string { return cmp.Or(p.SlotGroup, DefaultSlotGroup) }

// Labels are what a TaskManager is said to have, such as zone=a, by name.
type Labels map[string]string

// ParseLabels reads zone=a,disk=ssd. The empty text has none.
func ParseLabels(text string) (Labels, error) {
	labels := Labels{}
	if text == "" {
		return labels, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		name, value, ok := strings.Cut(strings.TrimSpace(part), "=")
		if !ok {
			return nil, fmt.Errorf("label %q is not name=value", part)
		}
		if _, twice := labels[name]; twice {
			return nil, fmt.Errorf("label %q is set twice", name)
		}
		labels[name] = value
	}
	return labels, labels.check()
}

// String is what ParseLabels reads, in the order of names.
func (l Labels) String() string {
	pairs := make([]string, 0, len(l))
	for _, name := range slices.Sorted(maps.Keys(l)) {
		pairs = append(pairs, name+"="+l[name])
	}
	return strings.Join(pairs, ",")
}

// Have says whether all of wanted are among the labels.
func (l Labels) Have(wanted Labels) bool {
	for name, value := range wanted {
		if has, ok := l[name]; !ok || has != value {
			return false
		}
	}
	return true
}

func (l Labels) check() error {
	if len(l) > maxLabels {
		return fmt.Errorf("there are %d labels; the limit is %d", len(l), maxLabels)
	}
	for _, name := range slices.Sorted(maps.Keys(l)) {
		for _, part := range []string{name, l[name]} {
			if err := checkName(part); err != nil {
				return fmt.Errorf("label %q: %w", name+"="+l[name], err)
			}
		}
	}
	return nil
}

// placement reads where a job's tasks are to run.
func (p *parsing) placement(o *object) Placement {
	w := Placement{
		Strategy:   o.field("strategy").doc("`spread` distributes tasks evenly, and `pack` uses the fewest TaskManagers. Default: `spread`.").text(""),
		SpreadOver: o.field("spreadOver").doc("Spreads tasks over the values of this label first.").text(""),
		SlotGroup:  o.field("slotGroup").doc("Jobs share TaskManagers only within a group. Default: `default`.").text(""),
	}
	labels := o.field("labels").doc("Uses only TaskManagers with all these labels, such as `{zone: a}`.").object()
	for _, name := range labels.order {
		if w.Labels == nil {
			w.Labels = Labels{}
		}
		w.Labels[name] = labels.entry(name).text("")
	}
	task := o.field("perTask").object()
	w.PerTask = Resources{
		Cores: task.field("cores").doc("Cores [reserved](capacity.md#cores-and-memory) per task, at least 0.001.").float(0),
		Memory: task.field("memory").
			doc("Memory reserved per task, at least 1MiB. The `disk` backend uses 40% of it. Reservations do not count towards quotas.").size(0),
	}
	task.done()
	o.done()
	return w
}

func (j *Job) checkPlacement(f *findings) {
	p := &j.Placement
	if p.Strategy != "" {
		oneOf(f, "placement.strategy", p.Strategy, SpreadTasks, PackTasks)
	}
	if p.SpreadOver != "" {
		if err := checkName(p.SpreadOver); err != nil {
			f.add("placement.spreadOver", "use the name of a TaskManager label, such as zone", "spreadOver %q: %v", p.SpreadOver, err)
		}
		if p.Strategy == PackTasks {
			f.add("placement.spreadOver", "remove one of the two", "spreadOver cannot be combined with strategy %s", PackTasks)
		}
	}
	if p.SlotGroup != "" {
		if err := checkName(p.SlotGroup); err != nil {
			f.add("placement.slotGroup", "", "slotGroup %q: %v", p.SlotGroup, err)
		}
	}
	if err := CheckCores(p.PerTask.Cores); err != nil {
		f.add("placement.perTask.cores", "set the number of cores that one task uses, such as 1 or 0.25", "cores %v", err)
	}
	if err := CheckMemory(p.PerTask.Memory); err != nil {
		f.add("placement.perTask.memory", "set the memory for one task and its state, such as 512MiB", "memory %v", err)
	}
	if err := p.Labels.check(); err != nil {
		f.add("placement.labels", "use the TaskManagers' labels, such as labels: {zone: a}", "placement: %v", err)
	}
}
