package functions

import (
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

// HTTPPolicy says who may invoke a job's functions over HTTP. The zero value leaves that to the
// server's own authentication.
type HTTPPolicy struct {
	Auth EndUserAuth `json:"auth,omitzero"`
	// Rules are keyed by "namespace/name" or "namespace/name#handler".
	Rules map[string]AccessRule `json:"rules,omitempty"`
	// Private lists the functions that accept no requests, even from operators.
	Private   []string  `json:"private,omitempty"`
	CORS      CORS      `json:"cors,omitzero"`
	RateLimit RateLimit `json:"rateLimit,omitzero"`
	// MaxBody limits the bytes of a request body. 0 leaves only the limit of the server.
	MaxBody int64 `json:"maxBody,omitempty"`
}

// EndUserAuth names the OpenID Connect provider of a job's end users.
type EndUserAuth struct {
	Issuer   string `json:"issuer"`
	Audience string `json:"audience"`
	// AudienceClaim names the claim that must contain Audience. It is aud if empty.
	AudienceClaim string `json:"audienceClaim,omitempty"`
	// KeysURL locates the provider's key set. If it is empty, discovery under Issuer finds it.
	KeysURL string `json:"keysUrl,omitempty"`
}

// AccessRule opens a handler to end users.
type AccessRule struct {
	Allow     string `json:"allow"`               // a CEL condition
	Anonymous bool   `json:"anonymous,omitempty"` // requests need no token
}

// AnySignal is the handler name of the rule for a workflow's signals that have no rule of their own.
const AnySignal = "signal"

// SharedRule returns the handler name of the rule for a signal, update or query that has no rule of
// its own, such as [AnySignal]. It returns any other handler unchanged.
func SharedRule(handler string) string {
	if kind, _, _ := strings.Cut(handler, "."); slices.Contains(sharedRules, kind) {
		return kind
	}
	return handler
}

var sharedRules = []string{AnySignal, "update", "query"}

// CORS lists the origins whose pages may call a job.
type CORS struct {
	Origins []string `json:"origins"`
}

// RateLimit is a token bucket that holds Requests, and refills completely in Per.
type RateLimit struct {
	Requests  int           `json:"requests"`  // for each user
	Anonymous int           `json:"anonymous"` // for each client address
	Per       time.Duration `json:"per"`
}

const (
	maxRateRequests = 1_000_000
	maxRatePeriod   = 24 * time.Hour
	maxRequestBody  = 1 << 20
)

// Restricted reports whether handlers without a rule are closed to everyone but operators.
func (p *HTTPPolicy) Restricted() bool { return p.Auth != EndUserAuth{} || len(p.Rules) > 0 }

// Empty reports whether nothing is set.
func (p *HTTPPolicy) Empty() bool {
	return !p.Restricted() && len(p.Private)+len(p.CORS.Origins) == 0 && p.RateLimit == RateLimit{} && p.MaxBody == 0
}

func (p *parsing) httpPolicy(o *object) (s HTTPPolicy) {
	if v := o.field("auth").doc("The OpenID Connect provider of the job's [end users](../browser-apps.md)."); v.present() {
		auth := v.object()
		s.Auth.Issuer = auth.required("issuer", "set it to the iss claim of your users' tokens").doc("The `iss` claim of the users' tokens.").text("")
		s.Auth.Audience = auth.required("audience", "set it to the aud claim of your users' tokens; if they have none, also set audienceClaim").
			doc("The audience that the tokens must name.").text("")
		s.Auth.AudienceClaim = auth.field("audienceClaim").
			doc("The claim that holds the audience: `aud`, `azp` or `client_id`. " +
				"See [identity providers](end-users.md#identity-providers). Default: `aud`.").text("")
		s.Auth.KeysURL = auth.field("keysUrl").doc("The URL of the provider's public keys. Default: from discovery.").text("")
		auth.done()
	}
	rules := o.field("rules").doc("A [rule](../browser-apps.md#rules) for each handler that end users may call.").object()
	if len(rules.order) > 0 {
		s.Rules = map[string]AccessRule{}
		for _, name := range rules.order {
			s.Rules[name] = accessRule(rules.entry(name))
		}
	}
	for _, name := range []string{"auth", "rules"} {
		if _, written := o.fields[name]; written && !s.Restricted() {
			o.field(name).problem("fill it in, or remove it", "%s is empty, which would leave the job open", name)
		}
	}
	s.MaxBody = o.field("maxBody").
		doc("A lower limit for the body of a request to a function, such as `16KiB`. " +
			"Larger requests get 413. It does not apply to webhooks. Default: 1MiB.").size(0)
	s.Private = o.field("private").doc("Functions that accept no requests.").texts()
	cors := o.field("cors").object()
	s.CORS.Origins = cors.field("origins").doc("[Origins](end-users.md#cors) whose pages may call the job.").texts()
	cors.done()
	if v := o.field("rateLimit").doc("A [rate limit](end-users.md#rate-limit) for end users."); v.present() {
		limit := v.object()
		s.RateLimit.Requests = limit.required("requests", "set the number of requests per user, such as 20").
			doc("Requests per user in each period.").integer(0)
		s.RateLimit.Anonymous = limit.field("anonymous").
			doc("Requests per address, for callers without a token. Default: `requests`.").integer(s.RateLimit.Requests)
		s.RateLimit.Per = limit.field("per").doc("The period, 1s to 24h.").duration(time.Second)
		limit.done()
	}
	return s
}

// accessRule reads a condition, the word anonymous, or a mapping with both.
func accessRule(v value) (rule AccessRule) {
	if v.kind() != yamlfile.Mapping {
		if rule.Allow = condition(v); rule.Allow == "anonymous" {
			rule = AccessRule{Allow: "true", Anonymous: true}
		}
	}
	if v.kind() == yamlfile.Mapping || v.shape != nil {
		o := v.object()
		rule.Allow = condition(o.required("allow", "set a condition, such as claims.sub == key, or true"))
		rule.Anonymous = o.field("anonymous").flag(false)
		o.done()
	}
	return rule
}

func condition(v value) string {
	if v.shape.accepts("boolean"); v.kind() == yamlfile.Bool {
		return strings.ToLower(v.node.Text)
	}
	return v.text("")
}

// originPattern matches an origin as browsers serialize it, with an optional wildcard subdomain.
var originPattern = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://((\*\.)?[a-z0-9_.-]+|\[[0-9a-f:]+\])(:[1-9][0-9]{0,4})?$`)

func (p *HTTPPolicy) check(f *findings) {
	if p.Auth != (EndUserAuth{}) {
		p.Auth.check(f)
	}
	tooMany(f, "http.rules", len(p.Rules))
	for _, name := range slices.Sorted(maps.Keys(p.Rules)) {
		function, _, _ := strings.Cut(name, "#")
		switch path, rule := "http.rules["+name+"]", p.Rules[name]; {
		case strings.TrimSpace(rule.Allow) == "":
			f.add(path, "write a condition such as claims.sub == key, true for every signed-in user, or anonymous", "the rule for %q is empty", name)
		case !rule.Anonymous && p.Auth.Issuer == "":
			f.add(path, "add http.auth with an issuer and an audience, or make the rule anonymous", "the rule for %q needs a signed-in user, but the job names no issuer", name)
		case slices.Contains(p.Private, function):
			f.add(path, "remove the rule, or remove the function from http.private", "%q has a rule, but is private", name)
		}
	}
	if p.MaxBody < 0 || p.MaxBody > maxRequestBody {
		f.add("http.maxBody", "set a size such as 16KiB", "maxBody is %d bytes; it can only lower the server's limit of 1MiB", p.MaxBody)
	}
	tooMany(f, "http.private", len(p.Private))
	tooMany(f, "http.cors.origins", len(p.CORS.Origins))
	for i, origin := range p.CORS.Origins {
		defaultPort := strings.HasPrefix(origin, "http:") && strings.HasSuffix(origin, ":80") || strings.HasPrefix(origin, "https:") && strings.HasSuffix(origin, ":443")
		if origin != "*" && (defaultPort || !originPattern.MatchString(origin)) {
			f.add(fmt.Sprintf("http.cors.origins[%d]", i), "write it like https://app.example.com: in lower case, without a path, a trailing slash or a default port",
				"%.256q is not an origin as browsers send it", origin)
		}
	}
	if limit := p.RateLimit; limit != (RateLimit{}) {
		within(f, "http.rateLimit.requests", int64(limit.Requests), 1, maxRateRequests)
		if limit.Anonymous != limit.Requests {
			within(f, "http.rateLimit.anonymous", int64(limit.Anonymous), 1, maxRateRequests)
		}
		if limit.Per < time.Second || limit.Per > maxRatePeriod {
			f.add("http.rateLimit.per", "", "per is %v; it must be between 1s and 24h", limit.Per)
		}
	}
}

func (a EndUserAuth) check(f *findings) {
	const path, fix = "http.auth.issuer", "copy the iss claim of a token, such as https://login.example.com"
	if a.Audience == "" {
		f.add("http.auth.audience", "set it to the aud claim of your users' tokens", "audience is empty")
	}
	if !slices.Contains([]string{"", "aud", "azp", "client_id"}, a.AudienceClaim) {
		f.add("http.auth.audienceClaim", "use aud, azp or client_id", "%.64q is not a claim that names an application", a.AudienceClaim)
	}
	if a.KeysURL != "" {
		keys, err := url.Parse(a.KeysURL)
		if err != nil || keys.Hostname() == "" || keys.User != nil || !httpsOrLoopback(keys) {
			f.add("http.auth.keysUrl", "copy jwks_uri from the provider's OpenID configuration",
				"keysUrl must be a URL without credentials, and must use https unless it is on loopback")
		}
	}
	u, err := url.Parse(a.Issuer)
	if err != nil || u.Hostname() == "" || u.User != nil || strings.ContainsAny(a.Issuer, "?# ") || strings.Contains(u.Path, "/.well-known/") {
		f.add(path, fix, "issuer must be a URL without credentials, a query or a /.well-known/ path")
		return
	}
	if !httpsOrLoopback(u) {
		f.add(path, fix, "issuer must use https, unless it is on loopback")
	}
}

func httpsOrLoopback(u *url.URL) bool {
	ip, _ := netip.ParseAddr(u.Hostname()) // a name gives the zero address, which is not loopback
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || ip.IsLoopback())
}

// checkPolicyTargets refuses names that match nothing. A misspelled private function would stay open,
// and the passwords of a misspelled handler would be kept.
func (j *Job) checkPolicyTargets(f *findings, specs map[TypeName]*FunctionSpec, names []string) {
	check := func(path, name string) {
		function, handler, named := strings.Cut(name, "#")
		t, err := ParseTypeName(function)
		spec := specs[t]
		if err != nil || spec == nil && !j.mayHaveFunction(t) {
			f.add(path, didYouMean(function, names), "no module has function %.512q", function)
			return
		}
		public := spec.handlersExcept("internal")
		if spec != nil && spec.Workflow != nil {
			if WorkflowAccess(handler) != "" {
				return
			}
			public = append([]string{WorkflowResult, WorkflowStatus, WorkflowCancel}, sharedRules...)
		}
		if named && !slices.Contains(public, handler) && !j.mayHaveHandler(t, handler) {
			f.add(path, didYouMean(handler, public), "%s has no handler %.255q that accepts requests", function, handler)
		}
	}
	for i, name := range j.HTTP.Private {
		if path := fmt.Sprintf("http.private[%d]", i); strings.Contains(name, "#") {
			f.add(path, "list the whole function, or register the handler as internal", "%.512q is a handler, not a function", name)
		} else {
			check(path, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(j.HTTP.Rules)) {
		check("http.rules["+name+"]", name)
	}
	for i, name := range j.OmitRequests {
		check(fmt.Sprintf("restorePoints.omitRequests[%d]", i), strings.TrimSuffix(name, "#"))
	}
}
