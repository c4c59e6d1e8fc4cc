package functions_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestDescribedTypesCheckNames(t *testing.T) {
	const types = `types: '{"hash":"h1","functions":[{"type":"shop/user","handlers":[{"name":"login","access":"write"}]}]}'`
	for _, c := range []struct{ settings, endpoint, want string }{
		{"http: {private: [shop/user]}, restorePoints: {keepInput: true, omitRequests: ['shop/user#login']}", "functions: shop/*, protocol: weir, " + types, ""},
		{"http: {private: [shop/usr]}", "functions: shop/*, protocol: weir", ""},
		{"http: {private: [shop/usr]}", "functions: shop/*, protocol: weir, " + types, `no module has function "shop/usr"`},
		{"restorePoints: {keepInput: true, omitRequests: ['shop/user#logn']}", "functions: shop/*, protocol: weir, " + types, `no handler "logn"`},
		{"", "functions: shop/cart, protocol: weir, " + types, "the service has no function shop/cart"},
		{"", "functions: shop/*, describe: x", "only a service on Weir's SDK"},
		{"", "functions: shop/*, protocol: weir, describe: x, " + types, "both describe and types"},
		{"", "functions: shop/*, protocol: weir, types: '[]'", "types: json"},
		{"", "functions: shop/*, protocol: weir, " + strings.Replace(types, "h1", "", 1), "need a hash"},
	} {
		text := fmt.Sprintf("kind: weir.v1/job\nspec: {name: shop, %s}\n---\nkind: io.statefun.endpoints.v2/http\nspec: {urlPathTemplate: 'http://a/', %s}\n", c.settings, c.endpoint)
		job, err := functions.ParseJob([]byte(text), "module.yaml", nil)
		if err == nil {
			err = job.Validate()
		}
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", text, err, c.want)
		}
	}
}
