package wire

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestAJobWithNewFeaturesIsNotSentToAnOlderRelease(t *testing.T) {
	for want, change := range map[string]func(*functions.Job){
		"":            func(j *functions.Job) { j.Autoscale = &functions.Autoscale{Max: 2} },
		"expressions": func(j *functions.Job) { j.Ingresses[0].Topics[0].Filter = "value > 1" },
		"file":        func(j *functions.Job) { j.Ingresses[0].File = &functions.FileSource{} },
		"egress":      func(j *functions.Job) { j.Egresses[0].Format = functions.FormatJSON },
		"config":      func(j *functions.Job) { j.Config = map[string]string{"a": "b"} },
		"remote":      func(j *functions.Job) { j.Modules[0].Endpoints = []functions.Endpoint{{}} },
		"windows": func(j *functions.Job) {
			j.Modules[0].Description = &functions.Description{Features: []string{"windows"}}
		},
	} {
		job, err := functions.ParseJob([]byte(plainJob), "module.yaml", nil)
		if err != nil {
			t.Fatal(err)
		}
		change(job)
		v := Version{Job: *job}
		for _, message := range []Message{&Deploy{Version: v, Manifest: &checkpoint.Manifest{}}, &Prepare{Version: v}, &Warm{Version: v}} {
			for _, level := range []int{0, featureLevel} {
				l := &link{peer: Peer{Name: "tm", Features: level}, queue: NewInbox[packet](nil)}
				h := &Host{endpoints: map[string]*Endpoint{}, routes: map[string]*link{"tm": l}}
				e := h.Join("jobmanager")
				e.Send("tm", message)
				responses, err := e.Receive()
				sent := len(l.queue.Take(nil))
				if refused := level == 0 && want != ""; err != nil || sent+len(responses) != 1 || (sent == 0) != refused {
					t.Fatalf("%T with %q at level %d: %d sent, responses %v, %v", message, want, level, sent, responses, err)
				}
				for _, r := range responses {
					if text := string(Encode(r.Message)); r.From != "tm" || !strings.Contains(text, want) {
						t.Errorf("response from %s does not mention %q: %s", r.From, want, text)
					}
				}
			}
		}
	}
}

const plainJob = `kind: weir.v1/module
spec: {file: a.wasm}
---
kind: io.statefun.kafka.v1/ingress
spec: {id: in, address: embedded, topics: [{topic: in, targets: [a/b]}]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded}
`
