package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"

	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// checkHistory checks an account's history against the model, and returns its last state.
func (a *application) checkHistory(ctx context.Context, account string) (last model.Account, err error) {
	var past jobmanager.KeyHistory
	if err := a.decode(ctx, request{path: "/v1/jobs/shop/key-history?function=shop/account&key=" + account}, &past); err != nil {
		return last, err
	}
	var states []model.Account
	for i, entry := range past.Entries {
		if entry.Invocation == nil {
			if i > 0 || entry.Kind != "gap" { // only the oldest entries may be missing
				return last, fmt.Errorf("wrong history: entry %d of %s is %+v", i, account, entry)
			}
			continue
		}
		for _, change := range entry.Invocation.States {
			if change.After == nil || json.Unmarshal([]byte(change.After.Text), &last) != nil {
				return last, fmt.Errorf("wrong history: %s has the change %+v", account, change)
			}
			states = append(states, last)
		}
	}
	return last, a.model.History(account, states)
}

func (a *application) checkRandomHistory(ctx context.Context) error {
	_, err := a.checkHistory(ctx, accountName(rand.IntN(accounts)))
	return err
}

// checkFinalHistories checks that each history ends with the account's final state.
func (a *application) checkFinalHistories(ctx context.Context, final state) error {
	for account, want := range final.accounts {
		got, err := a.checkHistory(ctx, account)
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("wrong history: that of %s ends with %+v, want %+v", account, got, want)
		}
	}
	return nil
}
