//go:build go1.28 || (!go1.27 && goexperiment.jsonv2) || tinygo

package hostjson

import "unsafe"

// MaxCopyBytes is 0, because nothing is copied.
const MaxCopyBytes = 0

// Copier is never used with a runtime that this package was not tested with.
type Copier struct{}

// CopierFor returns nil.
func CopierFor[T any]() *Copier { return nil }

func (*Copier) Clone() Copier                    { return Copier{} }
func (*Copier) Release()                         {}
func (*Copier) Exact(unsafe.Pointer) bool        { return false }
func (*Copier) Take(_, _, _ unsafe.Pointer) bool { return false }
func (*Copier) HasSlices() bool                  { return false }
func (*Copier) Detach(unsafe.Pointer)            {}
