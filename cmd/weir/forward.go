package main

import "github.com/weir-run/weir/internal/usererr"

// Short names for the configuration files.
const exitDone, exitFailed, exitUsage = usererr.ExitOK, usererr.ExitFailed, usererr.ExitUsage

var failed = usererr.New

func (s *shell) path(p string) string { return s.env().Abs(p) }

func (s *shell) lookup(name string) (string, bool) { return s.env().Lookup(name) }
