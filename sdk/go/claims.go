package weir

import (
	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// RawClaims returns the verified claims of the end user who sent the request, as JSON. It is nil for
// anonymous requests, operators, input records and messages from functions. Only Weir can set claims.
func (c *Call) RawClaims() []byte { return abi.PseudoHeader(c.pass.Ext(), abi.HeaderClaims) }

// Claims decodes [Call.RawClaims]. Its errors are terminal: 401 if there is no end user, and 403 if
// the claims do not fit T.
//
//	user, err := weir.Claims[struct{ Sub, Email string }](c)
func Claims[T any](c interface{ RawClaims() []byte }) (claims T, err error) {
	raw := c.RawClaims()
	if len(raw) == 0 {
		return claims, Terminal(401, "this handler needs a signed-in user")
	}
	codec, _ := hostjson.For[T]()
	edition := registered.edition
	if run, ok := c.(interface{ runEdition() abi.Edition }); ok {
		edition = run.runEdition()
	}
	decoded, err := hostjson.Decode[T](codec, raw, edition.ExactJSON())
	if err != nil {
		return claims, Terminal(403, "unexpected claims: "+err.Error())
	}
	return *decoded, nil
}

// Method returns "POST", "PUT", "PATCH" or "DELETE" for a request, and "" for an input record or a
// function's message. A read-only handler cannot distinguish GET from POST.
func (c *Call) Method() string {
	_, record := c.Source()
	if _, sent := c.Sender(); sent || record {
		return ""
	}
	if method := abi.PseudoHeader(c.pass.Ext(), abi.HeaderMethod); method != nil {
		return string(method)
	}
	return "POST"
}
