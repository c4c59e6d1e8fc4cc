package flagfile_test

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/command/flagfile"
)

func FuzzConfigurationFile(f *testing.F) {
	for _, seed := range []string{
		"listen: 127.0.0.1:1\nslots: 3\n", "slots: many", "unknown: 1", "listen:", "listen: |\n  x", "- a", "a: &a {}\nb: *a", "insecure-listen: {}",
		"? slots\n: 1", "---\nslots: 1\n---\nslots: 2", "slots: !!str 3",
	} {
		f.Add([]byte(seed))
	}
	flags := pflag.NewFlagSet("config", pflag.ContinueOnError)
	flags.String("listen", "", "")
	flags.Int("slots", 1, "")
	flags.Bool("insecure-listen", false, "")
	flags.Float64("trace-ratio", 0, "")
	f.Fuzz(func(t *testing.T, text []byte) {
		values, err := flagfile.File{Name: "weir.yaml", Flags: flags}.Unmarshal(text)
		if err != nil {
			return
		}
		for key := range values {
			if flags.Lookup(key) == nil {
				t.Errorf("unknown key %q was taken from %q", key, text)
			}
		}
	})
}
