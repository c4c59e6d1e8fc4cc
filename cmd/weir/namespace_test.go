package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestOutputNamesTheNamespace(t *testing.T) {
	s := newSecured(t)
	restart := s.startWithKafka(s.makeLegacy)
	s.writeOrders("red", "")
	s.writeOrders("blue", "")
	s.weir(firstToken, "deploy red.yaml", "orders version 1")
	s.weir(firstToken, "stop orders --savepoint --name nightly", "nightly")
	restart("")
	admin, blue := s.client(firstToken, s.url), s.token("viewer", "blue")
	for _, c := range []struct{ token, line, want string }{
		{firstToken, "deploy blue.yaml --savepoint nightly", "savepoint nightly belongs to namespace red"},
		{firstToken, "state count orders@blue --at nightly", "^warning: using savepoint nightly@red, because namespace blue has none"},
		{firstToken, "state diff orders@blue nightly", "^warning: using savepoint nightly@red"},
		{firstToken, "state count orders@red --at nightly", "^FUNCTION"},
		{blue, "state count orders --at nightly", "^error: no such savepoint[^@]*$"},
		{firstToken, "audit --namespace red --limit 1", `DETAIL\n[^\n]* red +stop-job[^\n]*\n$`},
		{firstToken, "quota --namespace red", "^namespace +red"},
		{firstToken, "quota set red --slots 9 --namespace blue", "^error.*different namespaces"},
		{firstToken, "policy reset red --namespace blue", "^error.*different namespaces"},
		{firstToken, "whoami --namespace red", "^warning: --namespace has no effect on weir whoami"},
		{firstToken, "invoke test/control k --namespace red", "weir restart orders@red "},
		{firstToken, "savepoints create orders --name nightly --namespace red", "weir savepoints delete nightly@red\n"},
		{firstToken, "deploy red.yaml --savepoint nightly --namespace red", "weir stop orders@red and weir delete orders@red first"},
		{firstToken, "deploy blue.yaml --shadow --namespace blue", "weir shadow diff orders@blue"},
	} {
		var out strings.Builder
		sh := &shell{in: strings.NewReader(""), out: &out, err: &out, dir: s.dir, environ: []string{"WEIR_SERVER=" + s.url, "WEIR_SERVER_CA=https/ca.pem", "WEIR_TOKEN=" + c.token}}
		if sh.run(t.Context(), words(t, c.line)); !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("weir %s: want %s, got:\n%s", c.line, c.want, &out)
		}
	}

	// An older CLI sends the plain name, which selects the job in red.
	var versions []struct{ Spec functions.Job }
	s.check(admin.Get(t.Context(), &versions, "v1", "jobs", "orders@blue", "versions"))
	err := admin.Call(t.Context(), "PUT", "/v1/jobs/orders/shadow", versions[0].Spec, nil)
	if err == nil || !strings.Contains(err.Error(), "to select orders@blue") {
		t.Errorf("shadow of a namesake: got %v", err)
	}
}
