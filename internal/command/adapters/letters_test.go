package adapters

import (
	"encoding/base64"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/deploy/deploytest"
	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
)

func TestTheNewestLettersAreKeptWithinBothLimits(t *testing.T) {
	letter := func(n, bytes int) jobLetter { // the larger n, the newer, two in each millisecond
		l := jobLetter{topic: "dead", offset: int64(n)}
		l.ID, l.Time, l.Value = strconv.Itoa(n), deploytest.Epoch().Add(time.Duration(n/2)*time.Millisecond), make([]byte, bytes)
		return l
	}
	for _, c := range []struct {
		limit, maxBytes int
		want            []string
	}{
		{3, 1000, []string{"97", "98", "99"}},
		{50, 25, []string{"98", "99"}},
		{1000, 1000, []string{"0", "1", "2", "99"}},
	} {
		found := newestLetters{limit: c.limit, maxBytes: c.maxBytes}
		for piece := 90; piece >= 0; piece -= 10 { // as a topic is read from its end
			for n := piece; n < piece+10; n++ {
				found.add(letter(n, 10))
				if len(found.letters) > 2*c.limit || found.bytes > 2*c.maxBytes {
					t.Fatalf("it has %d letters of %d bytes", len(found.letters), found.bytes)
				}
			}
		}
		var got []string
		for _, l := range found.inOrder() {
			got = append(got, l.ID)
		}
		if len(got) > 4 {
			got = slices.Concat(got[:3], got[len(got)-1:])
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%d letters in %d bytes: %q", c.limit, c.maxBytes, got)
		}
	}
}

func TestTheNewestLettersOfAJobAreRead(t *testing.T) {
	broker, err := kafkaio.StartEmbedded(t.Context(), kafkaio.EmbeddedConfig{Dir: t.TempDir(), Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	own := functions.Cluster{Address: broker.Address()}
	client, err := kafkaio.OpenClient(own, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Create(t.Context(), "dead", 1, nil); err != nil {
		t.Fatal(err)
	}
	for n, job := range []string{"ads", "ads", "ads", "other", "other", "ads", "other", "other", "other", "other", "other", "other"} {
		_, _, err := client.Produce(t.Context(), &kafkaio.ProducedRecord{Topic: "dead", Value: []byte{byte(n)}, Headers: []router.Header{{Key: taskmanager.LetterJob, Value: []byte(job)}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	a := &Set{Log: slog.New(slog.DiscardHandler), Broker: own}
	job := &functions.Job{Name: "ads", Modules: []functions.Module{{DeadLetter: "dead"}}, Egresses: []functions.Egress{{Cluster: functions.Cluster{Address: functions.EmbeddedCluster}}}}
	for _, address := range []string{own.Address, strings.Replace(own.Address, "127.0.0.1", "localhost", 1), own.Address + "," + own.Address} { // all one cluster
		job.Ingresses = append(job.Ingresses, functions.Ingress{Cluster: functions.Cluster{Address: address}, Invalid: functions.Invalid{DeadLetter: "dead"}})
	}
	for _, c := range []struct {
		which jobmanager.Selection
		want  []string
	}{
		{jobmanager.Selection{Newest: 1}, []string{"dead[0]@5"}},
		{jobmanager.Selection{Newest: 2}, []string{"dead[0]@2", "dead[0]@5"}},
		{jobmanager.Selection{Newest: 9}, []string{"dead[0]@0", "dead[0]@1", "dead[0]@2", "dead[0]@5"}},
		{jobmanager.Selection{IDs: []string{"dead[0]@5", "dead[0]@0"}}, []string{"dead[0]@0", "dead[0]@5"}},
		{jobmanager.Selection{IDs: []string{"dead[0]@5", "dead[0]@0"}, Bare: true}, []string{"dead[0]@0", "dead[0]@5"}},
		{jobmanager.Selection{IDs: []string{"dead[0]@3", "dead[0]@99", "dead[7]@0", "other[0]@0", "dead"}}, nil}, // of another job, or of none
	} {
		letters, err := a.Letters(t.Context(), job, c.which)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, l := range letters {
			got = append(got, l.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: %q", c.which, got)
		}
	}
	largeLettersAreListedAsFarAsTheyFitAndFoundAll(t, client, a)
}

func largeLettersAreListedAsFarAsTheyFitAndFoundAll(t *testing.T, client *kafkaio.Client, a *Set) {
	const n, size = 60, 900_000 // more than maxAnswerBytes in base64
	if err := client.Create(t.Context(), "large", 1, nil); err != nil {
		t.Fatal(err)
	}
	for range n {
		_, _, err := client.Produce(t.Context(), &kafkaio.ProducedRecord{Topic: "large", Value: make([]byte, size), Headers: []router.Header{{Key: taskmanager.LetterJob, Value: []byte("ads")}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	job := &functions.Job{Name: "ads", Modules: []functions.Module{{DeadLetter: "large"}}, Egresses: []functions.Egress{{Cluster: functions.Cluster{Address: functions.EmbeddedCluster}}}}
	listed, err := a.Letters(t.Context(), job, jobmanager.Selection{Newest: n})
	if err != nil || len(listed) == 0 || base64.StdEncoding.EncodedLen(size)*len(listed) > apiclient.MaxResponseBytes {
		t.Errorf("%d letters are listed: %v", len(listed), err)
	}
	all, err := a.Letters(t.Context(), job, jobmanager.Selection{Newest: n, Bare: true})
	if err != nil || len(all) != n {
		t.Fatalf("%d letters are found: %v", len(all), err)
	}
	oldest, err := a.Letters(t.Context(), job, jobmanager.Selection{IDs: []string{all[0].ID}})
	if err != nil || len(oldest) != 1 || len(oldest[0].Value) != size {
		t.Errorf("%d letters are read by the id of the oldest: %v", len(oldest), err)
	}
}

func TestADeadLetterKeepsAllLinesOfItsCause(t *testing.T) {
	const cause = "validation failed:\nqty must be positive"
	record := &kafkaio.ConsumedRecord{Headers: []router.Header{{Key: taskmanager.LetterCause, Value: []byte(cause)}}}
	if got := letterOf(record).Cause; got != cause {
		t.Errorf("got %q", got)
	}
}
