package functions_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestSizeSpellings(t *testing.T) {
	for want, spellings := range map[int64][]string{
		64 << 20: {"64MiB", "64Mi", "64m", "64mb", "64 mebibytes", "65536k", "67108864 bytes"},
		64e6:     {"64MB", "64M", "64e6", "6.4e+07", "64000kB"},
		3 << 29:  {"1.5Gi", "1.5g", "1.5\u00a0GiB"},
		1e9:      {"1G", "1GB"},
		0:        {"", "Mi", "-1", "1,5Gi", "1Mx", "1E", "1e30", "9999999Ti"},
	} {
		for _, text := range spellings {
			if got, err := functions.ParseSize(text); got != want || (err != nil) != (want == 0) {
				t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
			}
		}
	}
}

func TestBadNameIsReportedOnceWithItsCharacter(t *testing.T) {
	for _, field := range []string{"name: ad-billing", "id: ads/charges"} {
		_, err := functions.ParseJob([]byte(strings.Replace(billing, field, field+"é", 1)), "module.yaml", nil)
		if err == nil || strings.Count(err.Error(), "module.yaml:") != 1 || !strings.Contains(err.Error(), "character 'é'") {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestDocumentsShareSettingsThroughAnchors(t *testing.T) {
	source := strings.NewReplacer(
		"address: broker:9092\n", "<<: &kafka\n    address: broker:9092\n    tls: ${env:TLS}\n",
		"address: broker:9092,", "<<: *kafka,",
	).Replace(billing)
	job := parsed(t, source, func(_, _ string) (string, error) { return "true", nil })
	want := functions.Cluster{Address: "broker:9092", TLS: &functions.TLS{}}
	same(t, job.Ingresses[0].Cluster, want)
	same(t, job.Egresses[0].Cluster, want)
}

func TestReferencesExpandToABoundedSize(t *testing.T) {
	large := func(_, _ string) (string, error) { return strings.Repeat("x", 64<<10), nil }
	if _, err := functions.ResolveSecret(strings.Repeat("${file:a}", 100), large); err == nil {
		t.Error("6 MiB were accepted")
	}
}
