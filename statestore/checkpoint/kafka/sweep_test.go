package kafka_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestASweepTakesFewAppends(t *testing.T) {
	const epochs = 100
	storage := start(t, &topic{random: rand.New(rand.NewPCG(1, 1))})
	log := checkpoint.OpenLog(storage.Storage, "job")
	_, err := log.Latest(t.Context())
	for number := uint64(1); number <= epochs && err == nil; number++ {
		file := checkpoint.FileRef{Name: log.Name(fmt.Sprint(number))}
		err = errors.Join(storage.Create(t.Context(), file.Name, func(io.Writer) error { return nil }),
			log.Append(t.Context(), &checkpoint.Manifest{Number: number, Deltas: []checkpoint.FileRef{file}}))
	}
	if err != nil {
		t.Fatal(err)
	}
	before := storage.life
	if err := log.Sweep(t.Context(), epochs, func(string) bool { return false }); err != nil {
		t.Fatal(err)
	}
	left, err := storage.List(t.Context(), "")
	if appends := before - storage.life; err != nil || appends > 4 || !slices.Equal(left, []string{"job/100", "job/manifest-0000000000000100"}) {
		t.Errorf("%d appends left %v, error %v", appends, left, err)
	}
}
