package deployplan

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func function(name string, handlers ...functions.HandlerSpec) functions.FunctionSpec {
	return functions.FunctionSpec{
		Type: functions.TypeName{Namespace: "t", Name: name}, Handlers: handlers, States: []functions.StateSpec{{Name: "n", Type: "int64"}},
	}
}

func module(file, digest string, specs ...functions.FunctionSpec) functions.Module {
	return functions.Module{File: file, Digest: digest, Description: &functions.Description{Functions: specs}}
}

func fleet() *functions.Job {
	return &functions.Job{
		Name: "fleet", Checkpoints: functions.Checkpoints{Interval: time.Second},
		Modules: []functions.Module{
			module("tracking.wasm", "a", function("vehicle", functions.HandlerSpec{Name: "reset", Access: "internal"})),
			module("billing.wasm", "b", function("billing", functions.HandlerSpec{Name: "add", Access: "write"})),
		},
		Egresses: []functions.Egress{{ID: "out", Topic: "out"}},
		Webhooks: []functions.Webhook{{ID: "hook", Secret: "${file:new}"}},
	}
}

func lines(changes []Change) (text []string) {
	for _, c := range changes {
		text = append(text, strings.Join(strings.Fields(fmt.Sprint(c.Action, " ", c.Kind, " ", c.Name, " ", c.Setting, " ", c.From, " ", c.To)), " "))
	}
	return text
}

func TestRepliesAreASettingOfTheirOwn(t *testing.T) {
	var jobs [2]*functions.Job
	for i := range jobs {
		source := fmt.Appendf(nil, "kind: io.statefun.endpoints.v2/http\nspec: {functions: t/f, urlPathTemplate: 'http://fn.invalid', replies: %t}", i == 1)
		var err error
		if jobs[i], err = functions.ParseJob(source, "module.yaml", nil); err != nil {
			t.Fatal(err)
		}
	}
	got, want := lines(New(jobs[0], jobs[1]).Changes), []string{"changed module t/* endpoints[0].replies false true"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChanges(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*functions.Job)
		want []string
	}{
		"nothing": {func(*functions.Job) {}, nil},
		"code":    {func(j *functions.Job) { j.Modules[1].Digest = "c" }, []string{"changed module billing.wasm digest b c"}},
		"a module is left out": {func(j *functions.Job) { j.Modules = j.Modules[:1] }, []string{
			"removed module billing.wasm", "removed function t/billing", "removed handler t/billing#add", "removed state t/billing n",
		}},
		"a module is named by its digest": {func(j *functions.Job) { j.Modules[1].File, j.Modules[1].Digest = "c", "c" }, []string{
			"changed module c digest b c", "changed module c file billing.wasm",
		}},
		"modules are merged": {func(j *functions.Job) {
			j.Modules = []functions.Module{module("tracking.wasm", "a", j.Modules[0].Description.Functions[0], j.Modules[1].Description.Functions[0])}
		}, []string{"removed module billing.wasm", "changed function t/billing module billing.wasm tracking.wasm"}},
		"a state's type": {func(j *functions.Job) { j.Modules[0].Description.Functions[0].States[0].Type = "json" },
			[]string{"changed state t/vehicle n type int64 json"}},
		"connectors": {func(j *functions.Job) { j.Egresses[0].Topic, j.Ingresses = "other", []functions.Ingress{{ID: "in"}} },
			[]string{"added ingress in", "changed egress out topic out other"}},
		"a default is replaced": {func(j *functions.Job) { j.HTTP.MaxBody = 100 }, []string{"added setting http.maxBody 100"}},
		"settings": {func(j *functions.Job) {
			j.Checkpoints.Interval, j.HTTP.Private, j.Config = time.Minute, []string{"t/a", "t/b"}, map[string]string{"empty": ""}
		}, []string{"changed setting checkpoints.interval 1s 1m0s", "added setting config[empty]", "added setting http.private t/a, t/b"}},
	} {
		next := fleet()
		c.edit(next)
		if got := lines(New(fleet(), next).Changes); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// eachSetting fills v with one of everything, and calls visit with each value that JSON stores.
func eachSetting(path string, v reflect.Value, visit func(path string, set func(text string))) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachSetting(path, v.Elem(), visit)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachSetting(path, v.Index(0), visit)
	case reflect.Map:
		entry := reflect.New(v.Type().Elem()).Elem()
		store := func() { v.SetMapIndex(reflect.ValueOf("topic"), entry) } // a user's key that is also a field's name
		v.Set(reflect.MakeMap(v.Type()))
		eachSetting(path, entry, func(path string, set func(string)) { visit(path, func(text string) { set(text); store() }) })
		store()
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			visit(path, func(text string) { v.Set(reflect.ValueOf(time.Unix(int64(len(text)), 0))) })
			return
		}
		for i := range v.NumField() {
			// Of a description, only the functions are compared. The rest changes with the digest.
			f := v.Type().Field(i)
			if v.Type() == reflect.TypeFor[functions.EndpointTypes]() && f.Name != "Hash" { // likewise
				continue
			}
			if f.IsExported() && f.Tag.Get("json") != "-" && (v.Type() != reflect.TypeFor[functions.Description]() || f.Name == "Functions") {
				eachSetting(path+"."+f.Name, v.Field(i), visit)
			}
		}
	case reflect.String:
		visit(path, v.SetString)
	case reflect.Bool:
		visit(path, func(text string) { v.SetBool(text != "") })
	default:
		visit(path, func(text string) { v.Set(reflect.ValueOf(len(text)).Convert(v.Type())) })
	}
}

func TestEverySettingIsComparedAndNoCredentialIsShown(t *testing.T) {
	var current, next functions.Job
	eachSetting("", reflect.ValueOf(&current).Elem(), func(string, func(string)) {})
	settings := map[string]func(string){}
	eachSetting("", reflect.ValueOf(&next).Elem(), func(path string, set func(string)) { settings[path] = set })
	if len(settings) < 200 {
		t.Fatalf("found only %d settings", len(settings))
	}
	sensitive := strings.Fields("password secret token jaas url address headers .config values extensions .build .value schedules.key")
	for path, set := range settings {
		set("hunter2")
		plan := New(&current, &next)
		set("")
		if len(plan.Changes) == 0 {
			t.Errorf("a change of %s is missed", path)
		}
		text, _ := json.Marshal(plan)
		lower := strings.ToLower(path)
		if slices.ContainsFunc(sensitive, func(word string) bool { return strings.Contains(lower, word) }) &&
			!strings.HasSuffix(path, "RequestHeaders") && !strings.HasSuffix(path, "ValueType") && strings.Contains(string(text), "hunter2") {
			t.Errorf("the plan shows %s: %s", path, text)
		}
	}
}

func TestWidenedAccess(t *testing.T) {
	closed := func() *functions.Job {
		j := fleet()
		j.Services = []functions.Service{{ID: "pay", URL: "https://pay.example/read"}}
		j.HTTP = functions.HTTPSettings{CallsDisabled: true, Callers: []string{"ops/*"}, HTTPPolicy: functions.HTTPPolicy{
			Auth:      functions.EndUserAuth{Issuer: "https://a.example", Audience: "app"},
			Rules:     map[string]functions.AccessRule{"t/vehicle": {Allow: "claims.sub == key"}},
			Private:   []string{"t/billing"},
			RateLimit: functions.RateLimit{Requests: 10, Anonymous: 10, Per: time.Minute}, MaxBody: 100,
		}}
		return j
	}
	rule := func(name string, r functions.AccessRule) func(*functions.Job) {
		return func(j *functions.Job) { j.HTTP.Rules[name] = r }
	}
	for want, edit := range map[string]func(*functions.Job){
		"opens t/billing to requests":              func(j *functions.Job) { j.HTTP.Private = nil },
		"opens t/vehicle#reset to requests":        func(j *functions.Job) { j.Modules[0].Description.Functions[0].Handlers[0].Access = "write" },
		"removes http.auth and http.rules":         func(j *functions.Job) { j.HTTP.Auth, j.HTTP.Rules = functions.EndUserAuth{}, nil },
		"accepts other tokens":                     func(j *functions.Job) { j.HTTP.Auth.Audience = "other" },
		"no longer requires a token for t/vehicle": rule("t/vehicle", functions.AccessRule{Allow: "true", Anonymous: true}),
		"removes the condition for t/vehicle":      rule("t/vehicle", functions.AccessRule{Allow: "true"}),
		"another condition for t/vehicle":          rule("t/vehicle", functions.AccessRule{Allow: "claims.sub != ''"}),
		"opens t/vehicle#get to end users":         rule("t/vehicle#get", functions.AccessRule{Allow: "true"}),
		"accepts calls from shop/cart;":            func(j *functions.Job) { j.HTTP.Callers = []string{"ops/audit", "shop/cart"} },
		"pages of https://b.example":               func(j *functions.Job) { j.HTTP.CORS.Origins = []string{"https://b.example"} },
		"more requests":                            func(j *functions.Job) { j.HTTP.RateLimit.Per = time.Second },
		"larger requests":                          func(j *functions.Job) { j.HTTP.MaxBody = 0 },
		"request headers cookie":                   func(j *functions.Job) { j.HTTP.RequestHeaders = []string{"cookie"} },
		"read the secrets key":                     func(j *functions.Job) { j.Secrets = map[string]string{"key": "${file:k.readable}"} },
		"call services":                            func(j *functions.Job) { j.HTTP.CallsDisabled = false },
		"unsigned requests at webhook hook":        func(j *functions.Job) { j.Webhooks[0].Secret, j.Webhooks[0].Unsigned = "", true },
		"another secret at webhook hook":           func(j *functions.Job) { j.Webhooks[0].Secret = "${file:old}" },
		"hook reach a handler of a private":        func(j *functions.Job) { j.Webhooks[0].Target = j.Modules[1].Description.Functions[0].Type },
		"another URL or job through service pay":   func(j *functions.Job) { j.Services[0].URL = "https://pay.example/" },
		"egress out write to any topic":            func(j *functions.Job) { j.Egresses[0].AnyTopic = true },
	} {
		next := closed()
		edit(next)
		if got := New(closed(), next).Widens; len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("got %q, want one warning with %q", got, want)
		}
	}
	narrower := closed()
	narrower.HTTP.Callers, narrower.HTTP.Rules, narrower.HTTP.MaxBody, narrower.HTTP.RateLimit.Requests = []string{"ops/audit"}, nil, 10, 5
	narrower.HTTP.Private, narrower.Modules = []string{"t/vehicle"}, narrower.Modules[:1]
	if got := New(closed(), narrower).Widens; got != nil {
		t.Errorf("a version that only narrows access got %q", got)
	}
}

func TestAStoredPlanIsBoundedAndHasNoWarnings(t *testing.T) {
	long := strings.Repeat("é", 5000)
	next := fleet()
	next.Config = map[string]string{}
	for i := range 1000 {
		next.Config[fmt.Sprint(i, long)] = "x"
	}
	plan := New(fleet(), next)
	plan.Widens, plan.Warnings = slices.Repeat([]string{long}, 30), []string{`key "ann"`}
	stored := plan.Stored()
	text, _ := json.Marshal(stored)
	if len(text) > 64<<10 || strings.Contains(string(text), "ann") || stored.Omitted != 900+10+1 {
		t.Errorf("stored %d bytes, omitting %d entries", len(text), stored.Omitted)
	}
	if len(plan.Changes) != 1000 || plan.Widens[0] != long {
		t.Error("storing changed the plan")
	}
}
