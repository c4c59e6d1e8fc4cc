package main

import (
	"os"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/testenv/corpus"
	"github.com/weir-run/weir/internal/testenv/guest/guesttest"
)

func TestResultsOfEarlierReleases(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	server := corpus.Start(t, self, guesttest.Build(t, "../../internal/testenv/corpus/testdata/guest"), corpus.Cases(""))
	today := map[string]corpus.Results{}
	for _, compatibility := range []string{"", functions.Release020, functions.Release030} {
		today[compatibility] = server.Run(compatibility)
	}
	if err := corpus.Compare(today); err != nil {
		t.Error(err)
	}
}
