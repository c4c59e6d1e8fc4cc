//go:build !wasip1 || tinygo

package weir

import "github.com/weir-run/weir/sdk/go/internal/coroutine"

// Outside a module, the standard library is not patched, and unrelated goroutines come and go.

type runtimeState struct{}

func liveHeap() int                                 { return 0 }
func hookStandardLibrary()                          {}
func setActiveWorkflow(*Workflow)                   {}
func warnIfUnpatched(*Call)                         {}
func readRuntimeState(*coroutine.Pool) runtimeState { return runtimeState{} }
func (runtimeState) check(*coroutine.Pool) error    { return nil }
