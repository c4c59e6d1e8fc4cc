//go:build formats

package registry

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"testing"
)

var (
	python = flag.String("python", "python3", "a Python with the packages in testdata/requirements.txt")
	seed   = flag.String("seed", "1", "the seed of the random schemas and values")
)

// TestPythonLibraries converts the values that testdata/interop.py sends. The script checks the
// results against fastavro and Google's protobuf.
func TestPythonLibraries(t *testing.T) {
	script := exec.CommandContext(t.Context(), *python, "testdata/interop.py", *seed, t.TempDir())
	script.Stderr = os.Stderr
	requests, responses := json.NewDecoder(must(script.StdoutPipe())), json.NewEncoder(must(script.StdinPipe()))
	must(0, script.Start())
	count := 0
	for ; requests.More(); count++ {
		var r struct {
			Schema, Reader, Value string
			Payload               []byte
		}
		must(0, requests.Decode(&r))
		must(0, responses.Encode([][]byte{[]byte(read(r.Schema, r.Reader, string(r.Payload))), []byte(write(r.Schema, r.Value))}))
	}
	if err := script.Wait(); err != nil || count == 0 {
		t.Fatalf("seed %s, value %d: %v", *seed, count, err)
	}
	t.Logf("compared %d values", count)
}
