//go:build !wasip1 || tinygo

package weir

import "github.com/weir-run/weir/sdk/go/internal/coroutine"

// Outside a module, the standard library is not patched, and unrelated goroutines come and go.

func hookStandardLibrary()                {}
func setActiveWorkflow(*Workflow)         {}
func otherGoroutines(*coroutine.Pool) int { return 0 }
