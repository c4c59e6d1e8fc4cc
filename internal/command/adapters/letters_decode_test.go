package adapters

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager"
)

func TestStoredLettersAreDecodedLikeInput(t *testing.T) {
	job := &functions.Job{Ingresses: []functions.Ingress{{ID: "in", Invalid: functions.Invalid{MaxBytes: 100}, Topics: []functions.IngressTopic{{
		Topic: "orders", Targets: []functions.TypeName{{Namespace: "shop", Name: "order"}},
		Decoding: functions.Decoding{Format: functions.FormatJSON, Filter: "value.paid", Key: "value.id"},
	}}}}}
	for _, c := range []struct {
		value         []byte
		function, key string
		filtered      bool
	}{
		{value: []byte(`{"id":"a","paid":true}`), function: "shop/order", key: "a"},
		{value: []byte(`{"id":"a","paid":false}`), filtered: true},
		{value: []byte(`{"id":`)},
		{value: []byte(`{"id":"a","paid":true}` + strings.Repeat(" ", 100))},
		{value: nil},
	} {
		l := jobmanager.Letter{DeadLetterView: jobmanager.DeadLetterView{Source: "orders[0]@1"}, Ingress: "in", Record: &router.Record{Value: c.value}}
		got := new(Set).DecodeLetters(t.Context(), job, []jobmanager.Letter{l}, false)[0]
		if got.Function != c.function || got.Key != c.key || got.Filtered != c.filtered {
			t.Errorf("%s: %+v", c.value, got.DeadLetterView)
		}
	}
}
