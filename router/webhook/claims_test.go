package webhook

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/sdk/abi"
)

func TestASenderCannotSetClaims(t *testing.T) {
	spec := functions.Webhook{Unsigned: true, Decoding: functions.Decoding{Key: `"k"`}}
	endpoint, err := New(&spec, []string{abi.HeaderClaims}, nil)
	if err != nil {
		t.Fatal(err)
	}
	const claims = `{"sub":"eve"}`
	call, problem := endpoint.Receive(&router.Call{Body: []byte("{}"), Claims: claims, Header: abi.AppendHeader(nil, abi.HeaderClaims, claims)})
	if problem != nil || call.Claims != "" || abi.PseudoHeader(call.Ext, abi.HeaderClaims) != nil {
		t.Errorf("got %+v, %v", call, problem)
	}
}
