package abi_test

import (
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

func FuzzLogContext(f *testing.F) {
	f.Add("a b\x1e\xff", "\x1eforged/f 00 x\x1etext")
	f.Add("", "\x1ea zz b\x1e")
	f.Fuzz(func(t *testing.T, key, text string) {
		abi.CutLogContext(text)
		want := abi.LogContext{Function: "a/b", Key: key[:min(len(key), abi.MaxLogKey)], Source: "my file.go:1"}
		if got, rest := abi.CutLogContext(string(want.Append(nil)) + text); got != want || rest != text {
			t.Errorf("got %q and %q", got, rest)
		}
	})
}
