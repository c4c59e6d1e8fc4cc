package main

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/pprof/profile"

	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestProfileSummary(t *testing.T) {
	var taken jobmanager.GuestProfile
	err := json.Unmarshal([]byte(`{"functions":["_ZN4shop5price17h0123456789abcdefE","run","_RNvCs1234_4shop3tax","run"],
		"stacks":[{"frames":[0,0,1],"nanos":70},{"frames":[2,3],"nanos":30}]}`), &taken)
	if err != nil {
		t.Fatal(err)
	}
	p, err := toPprof("shop", &taken)
	if err != nil || p.CheckValid() != nil {
		t.Fatalf("invalid profile %v: %v", p, err)
	}
	want := []functionTime{{"shop::price", 70, 70}, {"shop::tax", 30, 30}, {"run", 0, 100}}
	if got := summarizeProfile(p, 5).Functions; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func (a *app) conformProfile(t *testing.T) {
	var output bytes.Buffer
	// On a busy machine, a short profile can fall between two invocations.
	for d := 200 * time.Millisecond; output.Len() == 0 || strings.Contains(output.String(), "was idle"); d *= 2 {
		output.Reset()
		s, done := shellIn(a.dir, nil), make(chan int, 1)
		s.out, s.err, s.environ = &output, &output, append(s.environ, "WEIR_SERVER="+a.server)
		go func() {
			done <- s.run(t.Context(), []string{"profile", "app", "--duration", d.String(), "--file", "p.pprof"})
		}()
		for len(done) == 0 {
			a.script(t, "profiled", "count", "0")
		}
		<-done
	}
	wantParts(t, output.String(), "FUNCTION", "go tool pprof")
	p, err := profile.ParseData(readFile(t, filepath.Join(a.dir, "p.pprof")))
	if err != nil || len(p.Sample) == 0 || strings.Contains(p.String(), "wasm-function") {
		t.Errorf("want samples with names, got %v, %v", p, err)
	}
}
