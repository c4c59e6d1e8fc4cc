package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// keptProfiles is the number of profiles that are never erased.
const keptProfiles = 12

// profiles erases keys in order, and checks both those and the others. All exist from the start, so
// that the markers of erasures do not look like a leak.
type profiles struct {
	users         *users
	operator      *client
	model         *model.Model
	count, erased int
}

func profileKey(i int) string { return fmt.Sprint("p", i) }

func openRequest(key string) request {
	return request{path: shopPath + "profile/" + key + "/open", body: "owner of " + key, header: map[string]string{"Idempotency-Key": "open"}}
}

// forEach runs a step concurrently for the profiles from an index on.
func (p *profiles) forEach(ctx context.Context, from int, step func(ctx context.Context, key string) error) error {
	group, ctx := errgroup.WithContext(ctx)
	for i := from; i < p.count; i++ {
		group.Go(func() error { return step(ctx, profileKey(i)) })
	}
	return group.Wait()
}

func (p *profiles) open(ctx context.Context) error {
	return p.forEach(ctx, 0, func(ctx context.Context, key string) error {
		r := openRequest(key)
		p.model.AddProfile(key, r.body)
		if _, err := p.users.do(ctx, r); err != nil {
			return err
		}
		_, err := p.users.do(ctx, request{path: shopPath + "membership/" + key + "/status", contains: "running", meanwhile: []int{404}})
		return err
	})
}

func (p *profiles) eraseNext(ctx context.Context, purge bool) error {
	key := profileKey(p.erased)
	p.erased++
	log.Print("  erase ", key)
	p.model.Erasing(key)
	if err := p.operator.apply(ctx, fmt.Sprintf("state erase --job shop --all-functions %s --purge=%t --yes", key, purge)); err != nil {
		return err
	}
	p.model.Erased(key)
	return p.check(ctx, key)
}

func (p *profiles) check(ctx context.Context, key string) error {
	repeated := openRequest(key)
	repeated.gone = []int{410}
	for part, r := range map[string]request{
		model.ProfileState:    {path: shopPath + "profile/" + key + "/show", body: "{}", gone: []int{204, 410}},
		model.ProfileRun:      {path: shopPath + "membership/" + key + "/update.show", body: "{}", gone: []int{409, 410}},
		model.ProfileResponse: repeated,
	} {
		if err := p.model.ReadProfile(key, part, func() (string, error) { return p.users.do(ctx, r) }); err != nil {
			return err
		}
	}
	return nil
}

func (p *profiles) checkRandom(ctx context.Context) error {
	return p.check(ctx, profileKey(rand.IntN(p.count)))
}

// checkAll checks every profile after the last erasure, and that the remaining timers still fire.
func (p *profiles) checkAll(ctx context.Context) error {
	if err := p.forEach(ctx, p.erased, p.awaitTick); err != nil {
		return err
	}
	return p.forEach(ctx, 0, p.check)
}

func (p *profiles) awaitTick(ctx context.Context, key string) error {
	r := request{path: shopPath + "profile/" + key + "/ticks", body: "{}"}
	first, err := p.users.do(ctx, r)
	if err != nil {
		return err
	}
	return eventually(ctx, func() error {
		now, err := p.users.do(ctx, r)
		if err == nil && now == first {
			return fmt.Errorf("the timer of %s has stopped after %s ticks", key, now)
		}
		return err
	})
}
