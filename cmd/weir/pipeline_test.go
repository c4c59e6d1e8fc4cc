package main

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// pipeline is a server whose job "fleet" has one module for each of two teams.
type pipeline struct {
	*secured
	http    *http.Client
	token   string
	restart func(flags string)
}

type response struct {
	status     int
	etag, body string
}

const (
	fleetPath = "/v1/jobs/fleet"
	asYAML    = "Content-Type: application/yaml"
)

func newPipeline(t *testing.T) *pipeline {
	p := &pipeline{secured: newSecured(t)}
	p.restart = p.startWithKafka()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(readFile(t, filepath.Join(p.dir, "https", "ca.pem")))
	p.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	p.token = p.secured.token("deployer", "ads")
	p.send(200, "POST /v1/modules", p.module("billing", 0))
	p.send(200, "POST /v1/modules", p.module("vehicle", 0))
	return p
}

// module returns a release of a team's module. team has 7 letters, like the name that it replaces.
func (p *pipeline) module(team string, release byte) string {
	code := bytes.Replace(small(p.t, "control"), []byte("test/control"), []byte("test/"+team), 1)
	return string(append(code, 0, 3, 1, 'r', release)) // a custom section
}

func (p *pipeline) digest(team string, release byte) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(p.module(team, release))))
}

// document returns a module.yaml without a job name.
func (p *pipeline) document(currency string) string {
	return fmt.Sprintf(`{kind: weir.v1/job, spec: {namespace: ads, config: {currency: %s}}}
---
{kind: weir.v1/module, spec: {file: billing/billing.wasm, digest: "%s", limits: {time: 60ms}}}
---
{kind: weir.v1/module, spec: {file: vehicle/vehicle.wasm, digest: "%s"}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: in, address: embedded, topics: [{topic: in, targets: [test/vehicle]}]}}
`, currency, p.digest("billing", 0), p.digest("vehicle", 0))
}

// send makes a request, and requires a status unless that is 0. It may be called concurrently.
func (p *pipeline) send(status int, line, body string, headers ...string) response {
	p.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	request, _ := http.NewRequestWithContext(p.t.Context(), method, p.url+path, strings.NewReader(body))
	for _, header := range append(headers, "Authorization: Bearer "+p.token) {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Add(name, value)
	}
	got, err := p.http.Do(request)
	if err != nil {
		p.t.Errorf("%s: %v", line, err)
		return response{}
	}
	defer got.Body.Close()
	text, err := io.ReadAll(got.Body)
	if err != nil || status != 0 && got.StatusCode != status {
		p.t.Errorf("%s %q: status %d, want %d: %s %v", line, headers, got.StatusCode, status, text, err)
	}
	return response{got.StatusCode, got.Header.Get("ETag"), string(text)}
}

func (p *pipeline) wantETag(want string) {
	p.t.Helper()
	if got := p.send(200, "GET "+fleetPath, "").etag; got != want || got == "" {
		p.t.Fatalf("the job has the ETag %s, want %s", got, want)
	}
}

// together runs n requests at once.
func together(n int, request func(i int) response) []response {
	responses := make([]response, n)
	var group sync.WaitGroup
	for i := range n {
		group.Go(func() { responses[i] = request(i) })
	}
	group.Wait()
	return responses
}

func TestAStaleETagChangesNothing(t *testing.T) {
	p := newPipeline(t)
	p.send(412, "PUT "+fleetPath, p.document("EUR"), asYAML, "If-Match: *")
	p.send(404, "DELETE "+fleetPath, "", "If-Match: *")
	first := p.send(200, "PUT "+fleetPath, p.document("EUR"), asYAML, "If-None-Match: *").etag
	p.wantETag(first)

	var winners []string
	for _, r := range together(4, func(i int) response {
		return p.send(0, "PUT "+fleetPath, p.document(fmt.Sprint("c", i)), asYAML, "If-Match: "+first)
	}) {
		if r.status != 412 {
			winners = append(winners, r.etag)
		}
	}
	if len(winners) != 1 || winners[0] == first {
		t.Fatalf("requests with one If-Match succeeded with the ETags %q", winners)
	}
	current := winners[0]
	for _, header := range []string{"If-Match: " + first, "If-Match: W/" + current, "If-None-Match: *", `If-None-Match: "a", W/` + current} {
		p.send(412, "PUT "+fleetPath, p.document("USD"), asYAML, header)
		p.send(412, "PUT "+fleetPath+"?dryRun=true", p.document("USD"), asYAML, header)
		p.send(412, "PUT "+fleetPath+"/modules/billing", p.module("billing", 1), header)
		p.send(412, "POST "+fleetPath+":scale", `{"parallelism": 2}`, header)
		p.send(412, "DELETE /v1/namespaces/ads/jobs/fleet", "", header)
		for _, verb := range []string{"rollback", "rollback-to?version=1", "promote-shadow", "restore?at=1", "rollback-with-state"} {
			p.send(412, "POST "+fleetPath+":"+verb, "", header)
		}
	}
	for _, invalid := range []string{strings.Trim(current, `"`), "", "*, " + current, current + current} {
		p.send(400, "POST "+fleetPath+":rollback", "", "If-Match: "+invalid)
	}
	p.wantETag(current)

	scaled := p.send(200, "POST "+fleetPath+":scale", `{"parallelism": 2}`, `If-Match: "a,b", `+first, "If-Match: "+current, "If-None-Match: "+first).etag
	if scaled == current {
		t.Errorf("scaling kept the ETag %s", current)
	}
	p.wantETag(p.send(200, "POST "+fleetPath+":rollback", "", "If-Match: "+scaled).etag)
	p.send(200, "POST "+fleetPath+":cancel", "")
	p.send(204, "DELETE "+fleetPath, "", "If-Match: *")
	if again := p.send(200, "PUT "+fleetPath, p.document("EUR"), asYAML, "If-None-Match: *").etag; again == first {
		t.Errorf("a new job has the ETag %s of a deleted one", again)
	}
}

func TestTeamsReplaceTheirModulesIndependently(t *testing.T) {
	p := newPipeline(t)
	p.restart(" --qualify-names")
	p.send(200, "PUT "+fleetPath, p.document("EUR"), asYAML)
	definition := func() string { return p.send(200, "GET "+fleetPath+"/definition", "").body }
	before, teams := definition(), []string{"billing", "vehicle"}
	together(2, func(i int) response { return p.send(200, "PUT "+fleetPath+"/modules/"+teams[i], p.module(teams[i], 1)) })
	want := strings.NewReplacer(p.digest("billing", 0), p.digest("billing", 1), p.digest("vehicle", 0), p.digest("vehicle", 1)).Replace(before)
	if got := definition(); got != want || got == before {
		t.Fatalf("the definition is\n%s\nwant\n%s", got, want)
	}

	etag := p.send(200, "PUT "+fleetPath+"/modules/billing%2Fbilling.wasm?dryRun=true", p.module("billing", 2)).etag
	wantParts(t, p.send(404, "PUT "+fleetPath+"/modules/biling", p.module("billing", 2)).body, "billing/billing.wasm")
	wantParts(t, p.send(422, "PUT "+fleetPath+"/modules/vehicle", p.module("another", 0)).body, "test/vehicle")
	p.send(422, "PUT "+fleetPath+"/modules/billing?digest="+p.digest("billing", 9), "")
	deployer := p.token
	for token, status := range map[string]int{p.secured.token("viewer", "ads"): 403, p.secured.token("deployer", "shop"): 404} {
		p.token = token
		p.send(status, "PUT "+fleetPath+"/modules/billing", p.module("billing", 2))
	}
	p.token = deployer
	p.wantETag(etag)

	// The team has neither the other module nor the job's settings.
	write(t, p.dir, "billing.wasm", p.module("billing", 2))
	write(t, p.dir, "module.yaml", "{kind: weir.v1/job, spec: {name: fleet, namespace: ads}}\n---\n"+
		"{kind: weir.v1/module, spec: {file: absent.wasm}}\n---\n{kind: weir.v1/module, spec: {file: billing.wasm}}\n")
	p.weir(p.token, "deploy --module billing --if-match "+strings.Trim(etag, `"`), "fleet version 4")
	p.weir(p.token, "deploy --module billing --if-match "+strings.Trim(etag, `"`), "error.*If-Match does not hold")
	p.weir(p.token, "deploy --module billing --if-match=", "error.*need a value")
	if got, want := definition(), strings.Replace(want, p.digest("billing", 1), p.digest("billing", 2), 1); got != want {
		t.Errorf("the definition is\n%s\nwant\n%s", got, want)
	}
	write(t, p.dir, "module.yaml", p.send(200, "GET "+fleetPath+"/definition", "", "Accept: application/yaml").body)
	p.weir(p.token, "deploy --if-match "+strings.Trim(etag, `"`), "error.*If-Match does not hold")
	p.weir(p.token, "deploy", "unchanged")
}

func TestADefinitionThatIsSentBackCreatesNoVersion(t *testing.T) {
	p := newPipeline(t)
	p.send(200, "PUT "+fleetPath, p.document("EUR"), asYAML)
	p.weir(p.token, "deploy", "billing version 1") // with webhooks, a secret and a remote function
	p.token = firstToken
	// These two have marks that module.yaml cannot express.
	p.send(200, "PUT /v1/jobs/statefun", `{kind: io.statefun.endpoints.v2/http, spec: {functions: remote/*, urlPathTemplate: "http://127.0.0.1:1"}}
---
{kind: io.statefun.kafka.v1/ingress, spec: {id: a/in, address: embedded, topics: [{topic: in, targets: [remote/a]}]}}`, asYAML)
	p.weir(p.token, "deploy control.wasm --no-config", "control version 1")
	for _, job := range []string{"fleet", "billing", "statefun", "control"} {
		for _, kind := range []string{"application/json", "application/yaml"} {
			read := p.send(200, "GET /v1/jobs/"+job+"/definition", "", "Accept: "+kind)
			sent := p.send(200, "PUT /v1/jobs/"+job, read.body, "Content-Type: "+kind, "If-Match: "+read.etag)
			if !strings.Contains(sent.body, `"unchanged":true`) || sent.etag != read.etag {
				t.Errorf("%s as %s:\n%s\nresponse: %s", job, kind, read.body, sent.body)
			}
		}
	}
	text := p.send(200, "GET "+fleetPath+"/definition", "", "Accept: application/yaml").body
	wantParts(t, p.send(200, "PUT "+fleetPath, strings.Replace(text, "EUR", "USD", 1), asYAML).body, `"version":2`)
	wantParts(t, p.send(200, "GET "+fleetPath+"/definition", "").body, `"currency":"USD"`, `"deadLetter":"fleet-dead-letters"`)
}

// withoutWarnings removes the warnings of a deployment's plan, which a repeated response omits.
func withoutWarnings(t *testing.T, r response) response {
	var view map[string]any
	if err := json.Unmarshal([]byte(r.body), &view); err != nil {
		t.Error(err)
	}
	delete(view, "warnings")
	if plan, ok := view["deploymentPlan"].(map[string]any); ok {
		delete(plan, "warnings")
		delete(plan, "omitted")
	}
	body, _ := json.Marshal(view)
	r.body = string(body)
	return r
}

func TestARepeatedDeploymentGetsTheFirstResponse(t *testing.T) {
	p := newPipeline(t)
	type request struct {
		line, body string
		headers    []string
		want       response
	}
	var sent []request
	send := func(line, body string, headers ...string) response {
		t.Helper()
		headers = slices.Clip(append(headers, fmt.Sprint("Idempotency-Key: build-", len(sent))))
		responses := together(3, func(int) response { return withoutWarnings(t, p.send(200, line, body, headers...)) })
		if len(slices.Compact(slices.Clone(responses))) != 1 {
			t.Fatalf("%s has different responses: %v", line, responses)
		}
		sent = append(sent, request{line, body, headers, responses[0]})
		return responses[0]
	}
	etag := send("PUT "+fleetPath, p.document("EUR"), asYAML, "If-None-Match: *").etag
	wantParts(t, send("PUT "+fleetPath, p.document("EUR"), asYAML).body, `"unchanged":true`)
	etag = send("PUT "+fleetPath, p.document("USD"), asYAML, "If-Match: "+etag).etag
	send("PUT "+fleetPath+"/modules/billing", p.module("billing", 1), "If-Match: "+etag)
	last := p.send(200, "PUT "+fleetPath+"/modules/billing", p.module("billing", 2))
	wantParts(t, last.body, `"version":4`)

	p.restart("")
	for _, r := range sent {
		if got := withoutWarnings(t, p.send(200, r.line, r.body, r.headers...)); got != r.want {
			t.Errorf("%s %q:\n got %v\nwant %v", r.line, r.headers, got, r.want)
		}
	}
	for line, body := range map[string]string{
		fleetPath: p.document("CHF"), fleetPath + "?allowIncompatibleWorkflows=true": p.document("EUR"), fleetPath + "/modules/billing": p.module("billing", 1),
	} {
		wantParts(t, p.send(422, "PUT "+line, body, asYAML, "Idempotency-Key: build-0").body, "idempotency-key-reused")
	}
	p.wantETag(last.etag)

	p.send(400, "PUT "+fleetPath, p.document("CHF"), asYAML, "Idempotency-Key: ")

	// Neither a dry run nor a refusal uses up a key.
	p.send(200, "PUT "+fleetPath+"?dryRun=true", p.document("CHF"), asYAML, "Idempotency-Key: next")
	p.send(412, "PUT "+fleetPath, p.document("CHF"), asYAML, "Idempotency-Key: next", "If-Match: "+etag)
	if got := p.send(200, "PUT "+fleetPath, p.document("CHF"), asYAML, "Idempotency-Key: next").body; !regexp.MustCompile(`"version":5.*"dryRun":false`).MatchString(got) {
		t.Errorf("got %s", got)
	}
}
