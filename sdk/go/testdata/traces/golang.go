package main

import (
	cryptorand "crypto/rand"
	"fmt"
	"log"
	oldrand "math/rand"
	"math/rand/v2"
	"sync"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

// These workflows test what is specific to Go.
func init() {
	weir.HandleWorkflow("go/stdlib", stdlib)
	weir.HandleWorkflow("go/misuse", misuse)
	weir.HandleWorkflow("go/nested", nested)
	weir.HandleWorkflow("go/large", func(wf *weir.Workflow, size int) ([]byte, error) {
		kept := make([]byte, size)
		return kept, wf.Sleep(time.Hour)
	})
}

var standardUUIDs = func() any { return nil }

func stdlib(wf *weir.Workflow, _ string) (string, error) {
	start := time.Now()
	log.Print("trace-log")
	defer fmt.Println("trace-log")
	_, err := call(wf, "a", fmt.Sprint(start, oldrand.Int(), rand.Int(), cryptorand.Text(), wf.UUID(), standardUUIDs())).Get()
	return time.Since(start).String(), err
}

func misuse(wf *weir.Workflow, kind string) (string, error) {
	switch kind {
	case "sleep":
		defer func() { _ = recover() }()
		time.Sleep(time.Hour)
	case "after":
		<-time.After(time.Hour)
	case "go":
		go wf.Send("trace/fn", "a", nil)
	case "waitgroup":
		var group sync.WaitGroup
		group.Go(func() { _ = wf.Sleep(time.Second) })
		group.Wait()
	case "encode":
		return call(wf, "a", func() {}).Get()
	case "continue":
		_ = wf.ContinueAsNew(nil)
	case "panic":
		weir.Go(wf, func() (byte, error) { return kind[9], nil })
	}
	return "", nil
}

// nested waits for calls below depth stack frames, until one returns "end".
func nested(wf *weir.Workflow, depth int) (calls int, err error) {
	if depth > 0 {
		return nested(wf, depth-1)
	}
	for reply := ""; reply != "end" && err == nil; calls++ {
		reply, err = call(wf, "a", nil).Get()
	}
	return calls, err
}
