package runtimetest

import "github.com/weir-run/weir/functions"

// Workflow returns version 1 of a workflow whose activations go to activate.
func Workflow(name string, activate func(key string, activation []byte) ([]byte, error)) Function {
	return Function{Type: name, Workflow: &functions.WorkflowSpec{Versions: []uint32{1}}, Run: func(c *Call) error {
		reply, err := activate(c.Key, c.Value)
		c.Reply(reply)
		return err
	}}
}
