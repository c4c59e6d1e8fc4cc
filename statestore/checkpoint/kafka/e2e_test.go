//go:build e2e

package kafka_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/kafkabroker"
	"github.com/weir-run/weir/statestore/checkpoint"
	"github.com/weir-run/weir/statestore/checkpoint/checkpointtest"
)

const brokerPort = 23392

func TestApacheKafkaMeetsTheContractAlsoWhenItIsKilled(t *testing.T) {
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	broker, err := kafkabroker.Start(t.Context(), kafkabroker.Config{Dir: t.TempDir(), Port: brokerPort, Cache: filepath.Join(cache, "weir-kafka")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := broker.Kill(); err != nil {
			t.Error(err)
		}
	})
	topics := 0
	checkpointtest.Run(t, func(t *testing.T) checkpoint.Storage {
		topics++
		return open(t, broker.Address(), fmt.Sprint("weir-", topics))
	})

	storage := open(t, broker.Address(), "killed")
	content := strings.Repeat("0123456789", 300_000)
	create := func(name string) error {
		return storage.Create(t.Context(), name, func(w io.Writer) error { _, err := io.WriteString(w, content); return err })
	}
	if err := create("before"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(broker.Kill(), broker.Restart(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := create("after"); err != nil {
		t.Error(err)
	}
	if err := create("before"); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("the second create: %v", err)
	}
	for _, s := range []checkpoint.Storage{storage, open(t, broker.Address(), "killed")} {
		for _, name := range []string{"before", "after"} {
			if got := read(t, s, name); got != content {
				t.Errorf("%s: %d bytes came back, or others", name, len(got))
			}
		}
	}
}
