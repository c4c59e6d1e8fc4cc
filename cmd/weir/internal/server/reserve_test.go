package server

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/weir-run/weir/internal/command/config"
)

func TestReserveIsReleasedInPartsAndRefilled(t *testing.T) {
	var c config.Config
	c.Checkpoints.Address = t.TempDir()
	r := openReserve(&c, slog.New(slog.DiscardHandler))
	for i, step := range []struct {
		do   func()
		want int
	}{{r.Release, reserveBytes / 2}, {r.Release, reserveBytes / 4}, {r.Refill, reserveBytes}, {r.Refill, reserveBytes}} {
		step.do()
		if data, err := os.ReadFile(filepath.Join(c.Checkpoints.Address, reserveName)); len(data) != step.want {
			t.Errorf("step %d: %d bytes, %v; want %d", i, len(data), err, step.want)
		}
	}
}
