package weirtest_test

import (
	"fmt"
	"testing"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

var lastCaller string

func init() {
	weir.Handle("claims/who#note", func(c *weir.Call, _ string) error {
		user, err := weir.Claims[struct{ Sub string }](c)
		source, _ := c.Source()
		lastCaller = fmt.Sprintf("%s %q %t %q", c.Method(), user.Sub, err == nil, source.Topic)
		return nil
	})
}

func TestOnlyRequestsHaveClaims(t *testing.T) {
	h, ann := weirtest.New(t), weirtest.Claims(map[string]any{"sub": "ann"})
	if h.Invoke("claims/who#note", "k", "", ann, weirtest.Method("PUT")); lastCaller != `PUT "ann" true ""` {
		t.Errorf("request: %s", lastCaller)
	}
	if h.DeliverTo("claims/who#note", "topic", "k", "", ann); lastCaller != ` "" false "topic"` {
		t.Errorf("record: %s", lastCaller)
	}
}
