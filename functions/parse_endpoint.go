package functions

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/weir-run/weir/internal/base/endpointurl"
)

const (
	asyncTransport  = "io.statefun.transports.v1/async"
	okhttpTransport = "io.statefun.transports.v1/okhttp"

	maxEndpointConnections = 1 << 16
	maxEndpointBytes       = 1<<31 - 1
)

// defaultEndpoint has the defaults of StateFun's async transport.
var defaultEndpoint = Endpoint{
	MaxBatch: 1000, CallTimeout: 2 * time.Minute, ConnectTimeout: 20 * time.Second,
	IdleTimeout: 15 * time.Second, Connections: 1024, MaxBytes: 32 << 20,
}

// endpoint reads the spec of an HTTP endpoint of either version.
func (p *parsing) endpoint(kind string, o *object) {
	e, before := defaultEndpoint, len(p.found.problems)
	types := o.required("functions", "write namespace/name or namespace/*")
	e.Functions = convert(types, TypeName{}, parsePattern)
	e.URL = o.required("urlPathTemplate", "set the URL of the service, such as http://localhost:8000/statefun").text("")
	e.readProtocol(o)
	e.MaxBatch = max(o.field("maxNumBatchRequests").integer(e.MaxBatch), 0)
	e.Command = o.field("command").text("")
	e.readTypes(o)
	if retry := o.field("retry"); retry.present() {
		e.Retry = new(p.retry(retry.object(), defaultRetry))
	}
	if timeouts := o.field("timeouts"); kind == kindEndpointV1 || timeouts.present() {
		e.readTimeouts(timeouts.object())
	}
	if kind == kindEndpoint {
		e.readTransport(o.field("transport").object())
	}
	o.done()
	if len(p.found.problems) == before {
		e.check(&p.found, o.path, p.endpoints)
	}
	p.endpoints = append(p.endpoints, e)
}

func (e *Endpoint) readProtocol(o *object) {
	protocol := o.field("protocol").doc("weir for a service on Weir's Python SDK, or statefun for one on StateFun's SDKs.", "weir", "statefun")
	name := protocol.text("statefun")
	replies := o.field("replies").doc("Gives requests and workflow calls a caller. A message to that caller is the reply.")
	switch enabled := replies.flag(false); {
	case name != "weir" && name != "statefun":
		protocol.problem("use weir or statefun", "protocol %.64q is not supported", name)
	case name == "weir" && replies.present() && !enabled:
		replies.problem("remove replies", "an endpoint with protocol: weir always replies")
	case name == "weir":
		e.URL += endpointurl.ExtendedSuffix
	case enabled:
		e.URL += endpointurl.RepliesSuffix
	}
}

func (e *Endpoint) readTransport(o *object) {
	kind := o.field("type")
	name := kind.text(asyncTransport)
	if name != asyncTransport && name != okhttpTransport {
		kind.problem("use "+asyncTransport, "transport %q is not supported", name)
		return
	}
	e.CallTimeout = o.field("call").duration(e.CallTimeout)
	e.ConnectTimeout = o.field("connect").duration(e.ConnectTimeout)
	if timeouts := o.field("timeouts"); name == okhttpTransport || timeouts.present() {
		limits := timeouts.object()
		e.readTimeouts(limits)
		if name == asyncTransport {
			limits.ignored("read", "it needs transport type "+okhttpTransport)
			limits.ignored("write", "it needs transport type "+okhttpTransport)
		}
	}
	if name == asyncTransport { // StateFun ignores them for this transport
		e.ReadTimeout, e.WriteTimeout = 0, 0
	}
	e.IdleTimeout = cmp.Or(o.field("pool_ttl").duration(e.IdleTimeout), time.Hour) // StateFun's 0 is no limit
	e.Connections = o.field("pool_size").integer(e.Connections)
	e.MaxBytes = int(o.field("payload_max_bytes").size(int64(e.MaxBytes)))
	tls := TLS{CA: resourcePath(o.field("trust_cacerts")), Cert: resourcePath(o.field("client_cert")), Key: resourcePath(o.field("client_key"))}
	if file := resourcePath(o.field("client_key_password")); file != "" {
		tls.KeyPassword = "${file:" + file + "}"
	}
	if tls != (TLS{}) {
		e.TLS = &tls
	}
	o.done()
}

// readTimeouts reads a timeouts section, which has its own defaults in StateFun.
func (e *Endpoint) readTimeouts(o *object) {
	e.CallTimeout = o.field("call").duration(time.Minute)
	e.ConnectTimeout = o.field("connect").duration(10 * time.Second)
	e.ReadTimeout = o.field("read").duration(10 * time.Second)
	e.WriteTimeout = o.field("write").duration(10 * time.Second)
	o.done()
}

// resourcePath converts a Java resource location to a path. One on the class path or in the home
// directory becomes relative.
func resourcePath(v value) string {
	location := strings.TrimPrefix(v.text(""), "~/")
	if name, ok := strings.CutPrefix(location, "classpath:"); ok {
		return strings.TrimLeft(name, "/")
	}
	return strings.TrimPrefix(strings.TrimPrefix(location, "file://"), "file:")
}

// addEndpoints appends one module per namespace. They follow the WASM modules.
func (j *Job) addEndpoints(endpoints []Endpoint) {
	for _, e := range endpoints {
		name := e.Functions.AnyName().String()
		i := slices.IndexFunc(j.Modules, func(m Module) bool { return m.Remote() && m.File == name })
		if i < 0 {
			i, j.Modules = len(j.Modules), append(j.Modules, Module{File: name})
		}
		j.Modules[i].Endpoints = append(j.Modules[i].Endpoints, e)
		j.Modules[i].DescribeRemote()
	}
	if len(endpoints) > 0 && j.Modules[0].Remote() {
		fallback(&j.Name, endpoints[0].Functions.Namespace)
	}
}

func (j *Job) checkRemoteModule(f *findings, path string, m *Module) {
	tooMany(f, path+".endpoints", len(m.Endpoints))
	j.checkDeadLetter(f, path+".deadLetter", m.DeadLetter)
	if m.Memory != 0 || m.Digest != "" {
		f.add(path, "", "module %s has endpoints, so it cannot have memory or a digest", m.File)
	}
	for k := range min(len(m.Endpoints), maxParts) {
		e, at := &m.Endpoints[k], fmt.Sprintf("%s.endpoints[%d]", path, k)
		if want := e.Functions.AnyName().String(); m.File != want {
			f.add(at, "", "the endpoint for %s must be in a module whose file is %s", e.Functions, want)
		}
		e.check(f, at, m.Endpoints[:k])
		for i := range j.Modules {
			if other := &j.Modules[i]; other != m && slices.Contains(other.Types(), e.Functions) {
				f.add(at, "remove one of the two", "function %s has an endpoint and is also in module %s", e.Functions, other.File)
			}
		}
	}
}

func (e *Endpoint) check(f *findings, path string, earlier []Endpoint) {
	if _, err := parsePattern(e.Functions.String()); err != nil {
		f.add(path+".functions", "write namespace/name or namespace/*", "functions: %v", err)
	}
	if slices.ContainsFunc(earlier, func(other Endpoint) bool { return other.Functions == e.Functions }) {
		f.add(path+".functions", "remove one of the two documents", "%s has two endpoints", e.Functions)
	}
	if problem := e.urlProblem(); problem != "" {
		f.add(path+".urlPathTemplate", "write a URL such as http://functions:8000/"+NamePlaceholder, "urlPathTemplate %s", problem)
	}
	e.checkTypes(f, path)
	within(f, path+".maxNumBatchRequests", int64(e.MaxBatch), 0, 1<<31-1)
	within(f, path+".transport.pool_size", int64(e.Connections), 1, maxEndpointConnections)
	within(f, path+".transport.payload_max_bytes", int64(e.MaxBytes), 1, maxEndpointBytes)
	if min(e.CallTimeout, e.ConnectTimeout, e.IdleTimeout) < time.Millisecond || min(e.ReadTimeout, e.WriteTimeout) < 0 {
		f.add(path+".transport", "", "the timeouts of endpoint %s must be at least 1ms", e.Functions)
	}
	if e.Retry != nil {
		checkRetry(f, path+".retry", *e.Retry)
	}
	if t := e.TLS; t != nil && (t.Cert == "") != (t.Key == "") {
		f.add(path+".transport", "set both", "transport has only one of client_cert and client_key")
	}
	if slices.ContainsFunc(e.TLS.References(), literal) {
		f.add(path+".tls", useReference, "a password must be a reference, because the job is stored and shown by the API")
	}
}

func (e *Endpoint) urlProblem() string {
	template := endpointurl.Template(e.URL)
	text := strings.ReplaceAll(template, NamePlaceholder, "name")
	u, err := url.Parse(text)
	switch {
	case len(text) > maxAddress:
		return fmt.Sprintf("is longer than %d bytes", maxAddress)
	case strings.ContainsAny(text, "{}"):
		return "has a placeholder other than " + NamePlaceholder
	case err != nil || strings.Contains(text, " "):
		return "is not a valid URL"
	case u.User != nil:
		return "must not contain credentials, because the job is stored and shown by the API"
	case u.Scheme == "http+unix" || u.Scheme == "https+unix":
		if socket, _, ok := strings.Cut(template+"/", ".sock/"); !ok || u.Host != "" || strings.ContainsAny(socket, "{?#%") {
			return "must start with the fixed, absolute path of a .sock file"
		}
	case u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return "must start with http:// or https:// and a host"
	}
	return ""
}
