package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weir-run/weir/tools/internal/e2e/soak/model"
)

// fillCart takes a workflow run through updates and a query, and then signals or cancels it. The
// requests are safe to repeat without an idempotency key, which Weir would store for a day.
func (u *users) fillCart(ctx context.Context) error {
	n := int64(u.model.Totals()[model.CartResult])
	id, amounts, cancelled := fmt.Sprint("c", n), []int64{n + 1, n + 2, n + 3}, n%2 == 1
	path, async := shopPath+"cart/"+id, map[string]string{"Prefer": "respond-async"}
	u.model.AddCart(id, amounts, cancelled)
	if _, err := u.do(ctx, request{path: path, body: "{}", header: async, status: 202}); err != nil {
		return err
	}
	for _, amount := range amounts {
		update := request{path: path + "/update.reserve", body: fmt.Sprint(amount)}
		if err := u.observe(ctx, model.CartUpdate, fmt.Sprint(id, "/", amount), update); err != nil {
			return err
		}
	}
	if err := u.queryCart(ctx, id); err != nil {
		return err
	}
	end := "/signal.checkout"
	if cancelled {
		end = "/cancel"
	}
	finished := []int{409} // by an earlier attempt, or without a result
	if _, err := u.do(ctx, request{path: path + end, body: "{}", header: async, status: 202, gone: finished}); err != nil {
		return err
	}
	return u.observe(ctx, model.CartResult, id, request{path: path + "/result", gone: finished})
}

func (u *users) queryCart(ctx context.Context, id string) error {
	var history string
	query := request{path: shopPath + "cart/" + id + "/query.history", gone: []int{204, 404}}
	err := eventually(ctx, func() (err error) {
		history, err = query.send(ctx, u.dataURL(), u.token)
		if err == nil && u.model.OutdatedCart(id, history) {
			return fmt.Errorf("cart %s still has the history %q", id, history)
		}
		return err
	})
	return cmp.Or(err, u.model.Observe(model.Result{Kind: model.CartQuery, ID: id, Value: history}))
}
