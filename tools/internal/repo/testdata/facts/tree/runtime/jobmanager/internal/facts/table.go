package facts

import "github.com/weir-run/weir/statestore/checkpoint"

var table = map[string]int{"Sent": 1, "Input": 2}

func drop(m *checkpoint.Manifest) { m.Sent = false }
