package a

import "github.com/weir-run/weir/statestore/checkpoint"

func change(m *checkpoint.Manifest, view *struct{ Sent bool }) any {
	m.Number, view.Sent = 1, m.Sent
	m.Number, m.Sent = 2, true
	m.Input.From++
	return &m.Input
}
