package weirtest

import (
	"encoding/json"

	"github.com/weir-run/weir/sdk/abi"
)

// Claims makes a request come from an end user. It panics if claims cannot be encoded as JSON. The
// harness does not apply the rules of module.yaml.
//
//	h.Invoke("shop/cart#add", "ann", item, weirtest.Claims(map[string]any{"sub": "ann"}))
func Claims(claims any) Header {
	encoded, err := json.Marshal(claims)
	if err != nil {
		panic("weirtest: encode claims: " + err.Error())
	}
	return Header{abi.HeaderClaims, string(encoded)}
}

// Method sets a request's method to PUT, PATCH or DELETE.
func Method(method string) Header { return Header{abi.HeaderMethod, method} }
