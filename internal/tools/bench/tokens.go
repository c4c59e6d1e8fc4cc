package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weir-run/weir/internal/testenv/binary"
	"github.com/weir-run/weir/internal/tools/bench/calls"
)

const (
	// Many short rounds expose both servers to the same drift of the machine.
	tokenRounds    = 41
	tokenRoundTime = 150 * time.Millisecond
)

// tokens compares the HTTP throughput of two servers, one of which requires a token.
func (b *bench) tokens(ctx context.Context) error {
	j := job{name: "tokens", parallelism: 2, interval: "auto"}
	var loads [2]*calls.Load
	for i, name := range []string{"open", "authenticated"} {
		s, err := b.server(ctx, name)
		if err != nil {
			return err
		}
		defer b.end(s)
		if err := b.deploy(ctx, s, j); err != nil {
			return err
		}
		loads[i] = calls.New(j.name, 64, invokeKeys, func(key string) string { return s.DataPlane + j.path("hit", key) })
		defer loads[i].Close()
		if err := b.restartFor(ctx, s, loads[i], i == 1, j.path("hit", "probe")); err != nil {
			return err
		}
	}
	return b.throughputLoss(ctx, loads, "token authentication", "<= 5")
}

// throughputLoss alternates between two loads, and reports how much slower the second is.
func (b *bench) throughputLoss(ctx context.Context, loads [2]*calls.Load, name, target string) error {
	var costs []float64
	for round := range tokenRounds {
		var rates [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			start := time.Now()
			done, err := loads[i].Run(ctx, tokenRoundTime)
			if err != nil {
				return err
			}
			rates[i] = float64(len(done)) / time.Since(start).Seconds()
		}
		costs = append(costs, 100*(1-rates[1]/rates[0]))
	}
	slices.Sort(costs)
	b.add(name+", median loss of HTTP throughput", costs[len(costs)/2], "%", target)
	return errors.Join(loads[0].Verify(ctx), loads[1].Verify(ctx))
}

// restartFor restarts a server, with or without authentication, and waits until probe responds.
func (b *bench) restartFor(ctx context.Context, s *binary.Server, load *calls.Load, authenticate bool, probe string) error {
	admin, file := rand.Text(), filepath.Join(b.dir, "admin-token")
	if authenticate {
		s.Setenv("WEIR_ADMIN_TOKEN_FILE=" + file)
	}
	if err := errors.Join(os.WriteFile(file, []byte(admin), 0o600), s.Stop(), s.Restart(ctx)); err != nil {
		return err
	}
	client := &http.Client{Transport: calls.Bearer{Transport: &http.Transport{DisableKeepAlives: true}, Token: admin}}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(tokenRoundTime) {
		if _, err := calls.Post(ctx, client, s.DataPlane+probe, "0"); err == nil {
			break
		} else if ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
	}
	if !authenticate {
		return nil
	}
	var created struct{ Secret string }
	reply, err := calls.Post(ctx, client, s.URL+"/v1/tokens", `{"name": "bench", "role": "invoker", "namespace": "*"}`)
	if err == nil {
		err = json.Unmarshal([]byte(reply), &created)
	}
	load.Authorize(created.Secret)
	return err
}
