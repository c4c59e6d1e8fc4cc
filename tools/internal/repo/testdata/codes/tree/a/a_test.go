package a

import "github.com/weir-run/weir/status"

var _ = status.Error(status.Conflict, "only-tested", "")
