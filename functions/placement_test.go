package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestWhereTasksRunIsRead(t *testing.T) {
	for written, want := range map[string]functions.Placement{
		"": {},
		", placement: {labels: {zone: a, disk: ssd, rack: 7}, strategy: spread, spreadOver: host, slotGroup: billing}": {
			Labels: functions.Labels{"zone": "a", "disk": "ssd", "rack": "7"}, Strategy: "spread", SpreadOver: "host", SlotGroup: "billing",
		},
		", placement: {strategy: pack}":                       {Strategy: "pack"},
		", placement: {perTask: {cores: 0.25, memory: 2GiB}}": {PerTask: functions.Resources{Cores: 0.25, Memory: 2 << 30}},
	} {
		same(t, parsed(t, strings.Replace(billing, "parallelism: 2", "parallelism: 2"+written, 1), nil).Placement, want)
	}
}

func TestAPlacementThatCannotBeIsRefused(t *testing.T) {
	refused(t, map[string]replacement{
		"unknown field":      {"parallelism: 2", "placement: {label: {zone: a}}", "3:38: unknown field \"label\"\n  did you mean \"labels\"?"},
		"labels as text":     {"parallelism: 2", "placement: {labels: zone=a}", "3:46: labels must be a mapping, but is a single value"},
		"label without text": {"parallelism: 2", "placement: {labels: {zone: true}}", "3:53: zone must be text, but is true\n  put it in quotes"},
		"bad label": {"parallelism: 2", "placement: {labels: {zone: a b}}", `3:46: placement: label "zone=a b": character ' ' is not allowed; use letters, digits, '.', '_' and '-'
  use the TaskManagers' labels, such as labels: {zone: a}`},
		"unknown strategy":         {"parallelism: 2", "placement: {strategy: spred}", "3:48: strategy \"spred\" is not known\n  did you mean \"spread\"?"},
		"packed and spread":        {"parallelism: 2", "placement: {strategy: pack, spreadOver: zone}", "3:66: spreadOver cannot be combined with strategy pack\n  remove one of the two"},
		"bad group":                {"parallelism: 2", "placement: {slotGroup: a/b}", `3:49: slotGroup "a/b": character '/' is not allowed`},
		"cores with a unit":        {"parallelism: 2", "placement: {perTask: {cores: 500m}}", `3:55: cores: "500m" is not a number`},
		"cores below none":         {"parallelism: 2", "placement: {perTask: {cores: -1}}", "3:55: cores -1 is not between 0.001 and 4096\n  set the number of cores that one task uses, such as 1 or 0.25"},
		"cores that are no number": {"parallelism: 2", "placement: {perTask: {cores: NaN}}", "3:55: cores NaN is not between"},
		"memory without a unit":    {"parallelism: 2", "placement: {perTask: {memory: 512}}", "3:56: memory 512B is not between 1MiB and 65536GiB\n  set the memory for one task and its state"},
		"unknown resource":         {"parallelism: 2", "placement: {perTask: {core: 1}}", "3:48: unknown field \"core\"\n  did you mean \"cores\"?"},
	})
}

func TestLabelsAreReadAsTheyAreWritten(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "zone=a": "zone=a", "zone=a, disk=ssd": "disk=ssd,zone=a",
	} {
		if labels, err := functions.ParseLabels(text); err != nil || labels.String() != want {
			t.Errorf("%q: %s, %v", text, labels, err)
		}
	}
	for text, want := range map[string]string{
		"zone":                          `label "zone" is not name=value`,
		"zone=a,":                       `label "" is not name=value`,
		"zone=a,zone=b":                 `label "zone" is set twice`,
		"zone=":                         `label "zone=": a name cannot be empty`,
		"=a":                            `label "=a": a name cannot be empty`,
		"z=a=b":                         `label "z=a=b": character '=' is not allowed`,
		strings.Repeat("a", 256) + "=b": "a name cannot be longer than 255 bytes",
	} {
		if _, err := functions.ParseLabels(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
