package jobstore

import "github.com/weir-run/weir/statestore/checkpoint"

func settle(m *checkpoint.Manifest) { m.Sent = true }
