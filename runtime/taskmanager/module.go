package taskmanager

import (
	"github.com/weir-run/weir/runtime/taskmanager/internal/collections"
	"github.com/weir-run/weir/runtime/taskmanager/internal/plan"
)

// Invoker runs batches on one instance of a module. It is an extension point, used by one
// goroutine:
//
//	Call(in []byte, now int64, seed uint64) ([]byte, error)
//	Close()
//
// Call passes a batch (see sdk/abi) to the guest and returns its result, which is valid until the
// next Call or Close. now (Unix milliseconds) and seed feed the guest's clock and random source.
// Call must not modify in. After an error, the instance is discarded.
type Invoker = plan.Invoker

// Module is a compiled module from which instances are created:
//
//	NewInvoker(log func(level int, text []byte)) (Invoker, error)
//	Close()
//
// log receives the guest's output and must not block. Close is called after all instances have been
// closed.
type Module = plan.Module

// Maps implements abi.Maps, the host calls through which a running guest accesses maps, lists and
// aggregates. An Invoker that has the method ServeMaps(*Maps) receives it before each Call.
type Maps = collections.Maps
