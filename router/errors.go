package router

import "errors"

// ErrNoKey is returned by Egress.Check for a record without a key whose topic requires one.
var ErrNoKey = errors.New("record has no key")
