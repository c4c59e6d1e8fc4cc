package abi_test

import (
	"testing"

	"github.com/weir-run/weir/sdk/abi"
)

func TestRecordsHaveNoPseudoHeaders(t *testing.T) {
	header, source := string(abi.AppendHeader(nil, abi.HeaderHandler, "charged")), string(abi.AppendExt(nil, abi.TagCoordinates, nil))
	for ext, want := range map[string]string{header: "charged", header + source: "", source + header: ""} {
		if got := abi.PseudoHeader([]byte(ext), abi.HeaderHandler); string(got) != want {
			t.Errorf("%q: got %q, want %q", ext, got, want)
		}
	}
}
