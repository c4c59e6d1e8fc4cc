package main

import (
	"context"
	"log"
	"os"
	"path/filepath"
	"sync"
)

// dump saves goroutines, heap profiles and the jobs' status next to the logs, as far as the
// processes respond.
func dump(ctx context.Context, c *cluster) {
	save := func(name string, content []byte, err error) {
		if err == nil {
			err = os.WriteFile(c.path(name), content, 0o600)
		}
		if err != nil {
			log.Printf("cannot save %s: %v", name, err)
		}
	}
	urls := map[string]string{}
	for i, n := range c.nodes {
		urls[n.name+".goroutines"], urls[n.name+".heap"] = n.pprof+"goroutine?debug=2", n.pprof+"heap"
		if i < jobManagers {
			urls[n.name+".jobs.json"], urls[n.name+".events.json"] = n.control+"/v1/jobs", n.control+"/v1/jobs/shop/events"
		}
	}
	var requests sync.WaitGroup
	for name, url := range urls {
		requests.Go(func() {
			content, err := get(ctx, url, c.admin.token)
			save(name, []byte(content), err)
		})
	}
	requests.Wait()
	content, err := os.ReadFile(filepath.Join(c.database.postgres.Dir, "server.log"))
	save("postgres.log", content, err)
}
