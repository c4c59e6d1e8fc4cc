package project

import (
	"bytes"
	"context"
	"errors"
	"os"

	"github.com/weir-run/weir/functions/wasm"
)

// notePrefix starts the Go SDK's notes. The linker removes it from modules that use no JSON.
const notePrefix = "slow JSON: "

// Notes returns the advice in a built module's description. It starts the module in the sandbox's
// interpreter, unless the module cannot have notes.
func Notes(ctx context.Context, file string) (notes []string, err error) {
	module, err := (&Module{File: file}).Read()
	if err != nil || !bytes.Contains(module, []byte(notePrefix)) {
		return nil, err
	}
	cache, err := os.MkdirTemp("", "weir-notes-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(cache)) }()
	engine, err := wasm.New(wasm.Config{CacheDir: cache, Drafts: true})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, engine.Close()) }()
	draft, err := engine.Draft(ctx, module)
	if err != nil {
		return nil, err
	}
	return draft.Description.Notes, nil
}
