package main

import (
	"slices"
	"strings"
	"testing"
)

func TestAPatchAppliesOnlyIfItMatchesOnePlace(t *testing.T) {
	read := func(string) ([]byte, error) { return []byte("package a\n\tsync()\n\tack()\n\tsync()\n"), nil }
	files, err := plant("A comment.\n\n@@ a.go\n-sync()\n+skip()\n ack()\n", plantedImport, read)
	if want := "package a; import " + plantedImport + "\nskip()\nack()\n\tsync()\n"; err != nil || files["a.go"] != want {
		t.Errorf("got %q, %v; want %q", files["a.go"], err, want)
	}
	for line, want := range map[string]string{"sync()": "2 places", "gone()": "0 places"} {
		if _, err := plant("@@ a.go\n-"+line, plantedImport, read); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error about %s", line, err, want)
		}
	}
}

func TestEachFeatureBugHasItsOwnCondition(t *testing.T) {
	bugs, patches, err := parseFeatures("== one ./a TestA\n@@ a.go\n-x\n+BUG\n== two ./b TestB\n@@ b.go\n BUG\n+!BUG")
	if want := []bug{{"one", "./a", "TestA"}, {"two", "./b", "TestB"}}; err != nil || !slices.Equal(bugs, want) {
		t.Fatalf("got %v, %v; want %v", bugs, err, want)
	}
	want := `
@@ a.go
-x
+(plantedos.Getenv("PLANTED_BUG") == "one")

@@ b.go
 BUG
+!(plantedos.Getenv("PLANTED_BUG") == "two")`
	if patches != want {
		t.Errorf("got %s\nwant %s", patches, want)
	}
	if _, _, err := parseFeatures("== one ./a"); err == nil {
		t.Error("a bug without a test is accepted")
	}
}

func TestTheFeatureBugsMatchTheCode(t *testing.T) {
	t.Chdir("../../..")
	if _, _, err := plantFeatures(); err != nil {
		t.Errorf("%s: %v", featureFile, err)
	}
}
