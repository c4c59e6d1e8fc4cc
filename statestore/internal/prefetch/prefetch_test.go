package prefetch_test

import (
	"testing"

	"github.com/weir-run/weir/statestore/internal/pages"
	"github.com/weir-run/weir/statestore/internal/prefetch"
)

func TestPlacesThatAreNilOrGoneDoNoHarm(t *testing.T) {
	gone, err := pages.Take(4096)
	if err != nil {
		t.Fatal(err)
	}
	kept := byte(7)
	places := []*byte{nil, &gone[0], &kept}
	if err := pages.Return(gone); err != nil {
		t.Fatal(err)
	}
	for n := range len(places) + 1 {
		prefetch.All(places[:n])
	}
	if prefetch.All(nil); kept != 7 {
		t.Errorf("a place that was fetched has %d", kept)
	}
}
