//go:build sandbox

package wasm_test

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/wasm"
	"github.com/weir-run/weir/sdk/abi"
)

var libraries = flag.String("libraries", "", "the folder into which tools/test-sandbox.sh has built testdata/libraries")

// Each program was also built natively, and has printed one line for each seed.
func TestLibrariesEqualNative(t *testing.T) {
	if *libraries == "" {
		t.Fatal("-libraries is missing; run make test-sandbox")
	}
	for _, language := range []string{"go", "rust"} {
		t.Run(language, func(t *testing.T) {
			read := func(extension string) []byte {
				b, err := os.ReadFile(filepath.Join(*libraries, language+extension))
				if err != nil {
					t.Fatal(err)
				}
				return b
			}
			i := instance(t, load(t, newEngine(t), read(".wasm"), wasm.Unhurried(wasm.Limits{})), nil)
			for seed, want := range strings.Split(strings.TrimSpace(string(read(".txt"))), "\n") {
				var b abi.Batch
				b.Reset(1_700_000_000_000, 1)
				b.Group(0, []byte("key"))
				b.Message(&abi.Message{Kind: abi.KindRequest, Value: []byte(strconv.Itoa(seed))})
				if got, err := outputsOfBatch(i, &b); err != nil || got[0] != want {
					t.Fatalf("seed %d: %v\n guest: %s\nnative: [%s]", seed, err, got, want)
				}
			}
		})
	}
}
