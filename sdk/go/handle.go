package weir

import (
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/sdk/abi"
	"github.com/weir-run/weir/sdk/go/internal/hostjson"
)

// sdkName tells the platform who wrote the module.
const sdkName = "go/0.1"

// registered is what this module's init functions declared. It is the one variable they can reach: nothing of a c-shared
// module runs but init.
var registered registry

type registry struct {
	functions []*function
	states    []declared
	ingresses []ingress
	egresses  []string

	services, config []byte // JSON elements of the description
	features         []string

	edition abi.Edition // 0 unless declared; final only after every init has run
	started bool        // every init has run

	notes []string // for weir build

	migrations []migration
	flush      func(*Call) // Call.flush, once a state may need it: other modules do not import what it calls
}

type function struct {
	name   string
	handle func(c *Call, value []byte) error
	call   func(c *Call, value []byte) error // handle, with the migrations of the function's states ahead of it
	chosen bool                              // the handler named its states
	renews bool                              // one of maps expires after use
	states []int                             // indices into registry.states, in the order of the ABI
	maps   []int                             // likewise those of maps, which the ABI counts apart
	moves  []int                             // the states that migrate to others

	handlers []namedHandler
	versions []byte // JSON elements; nil unless it is a workflow

	step, eventTime bool
	after           []byte // JSON elements; see EventTime

	ordered, acceptsLate bool
	priority             []byte // JSON elements; see Ordered
}

type declared struct {
	name, codec string
	number      bool   // int64 in the common form, which slots hold as a number
	mapped      bool   // a map
	expires     string // what its time to live is counted from; empty: it has none
	ttl         int64  // ms
	windows     string // see describeWindows; empty unless it belongs to a window function

	from    int // the slot of the map or list that migrates to this one, or 0
	entries entryMigration

	recode func(stored []byte) ([]byte, error) // see checkWith; nil if every stored value is valid
	value  shaped                              // nil unless the values are JSON
}

type ingress struct {
	topic     string
	functions []string
}

// Declared is a state argument of [Handle]: any declared state, or [Stateless].
type Declared interface{ position() int }

// Stateless marks a function that uses none of the module's states. Pass it as the only state
// argument of [Handle].
var Stateless Declared = stateless{}

type stateless struct{}

func (stateless) position() int { return -1 }

// Handle registers fn as the function type name, which has the form "namespace/name". Call it from
// init. It panics if the name is malformed or already registered.
//
// A name like "shop/order#cancel" registers a named handler. All handlers of a function type share
// its state. Messages reach one by the same name, and requests at /in/shop/order/{key}/cancel.
//
// A handler that takes no input has the type struct{} for T, and accepts an empty message.
//
// If states is empty, the function may use every state that the module declares, and all value
// states are loaded for each of its keys. In a module with several functions, list the states that
// each uses, or pass [Stateless]. Using an unlisted state fails the invocation.
func Handle[T any](name string, fn func(*Call, T) error, states ...Declared) {
	// Small enough to be inlined where T is known, so that the linker drops package json unless a message needs it.
	var other handler = jsonHandler[T](fn)
	switch any(fn).(type) {
	case func(*Call, int64) error, func(*Call, string) error, func(*Call, []byte) error:
		other = nil
	}
	register(name, fn, other, states)
}

// handler takes a message in bytes.
type handler interface {
	adapt() func(c *Call, value []byte) error
	check(c *Call, value []byte) error // see checkOrServe
	takesInput() bool
	shaped
}

func register(name string, fn any, other handler, states []Declared) {
	var handle, check func(*Call, []byte) error
	switch fn := fn.(type) {
	case func(*Call, int64) error:
		handle, check = adaptInt(fn), adaptInt(checkWhole)
	case func(*Call, string) error:
		handle, check = adaptString(fn), adaptString(checkWhole)
	case func(*Call, []byte) error:
		handle, check = fn, checkWhole
	default:
		handle, check = other.adapt(), other.check
		if fn != nil && !other.takesInput() { // a full window has no fn, and stores its messages as JSON
			handle, check = acceptEmpty(handle, check)
		}
	}
	registered.handle(name, handle, check, states)
	registered.newest(name).input = other
}

// acceptEmpty lets the handler of a struct without fields, and its check, receive an empty message.
func acceptEmpty(handle, check func(*Call, []byte) error) (_, _ func(*Call, []byte) error) {
	object := []byte("{}")
	handleEmpty := func(c *Call, value []byte) error {
		if len(value) == 0 {
			return handle(c, object)
		}
		return handle(c, value)
	}
	checkEmpty := func(c *Call, value []byte) error {
		if len(value) == 0 {
			return checkWhole(c, value)
		}
		return check(c, value)
	}
	return handleEmpty, checkEmpty
}

// adaptInt is not inlined, because the copy of its function would then make calls that are inlined here.
//
//go:noinline
func adaptInt(handle func(*Call, int64) error) func(*Call, []byte) error {
	return func(c *Call, value []byte) error {
		n, ok := parseDecimal(value)
		if !ok || !c.pass.Untyped() {
			var err error
			if n, err = parseInt(c.pass.Type(), value); err != nil && !c.Tombstone() {
				return err
			}
		}
		return handle(c, n)
	}
}

//go:noinline
func adaptString(handle func(*Call, string) error) func(*Call, []byte) error {
	return func(c *Call, value []byte) error {
		text, err := parseString(c.pass.Type(), value)
		if err != nil {
			return err
		}
		return handle(c, string(text))
	}
}

func (r *registry) handle(name string, handle, check func(*Call, []byte) error, states []Declared) {
	functionType, handler, named := strings.Cut(name, "#")
	fault := checkTypeName(functionType)
	if named && fault == "" {
		fault = checkTypeName("handler/" + handler)
		r.require(abi.FeatureHTTP)
	}
	if fault == "" && r.function(functionType).versions != nil {
		fault = "a workflow with this name is already registered; use signals instead of handlers"
	}
	if fault != "" {
		panic("weir: Handle(" + quoted(name) + "): " + fault)
	}
	f := r.function(functionType)
	f.add(handler, handle, check)
	f.chosen = f.chosen && len(states) > 0
	known := f.all()
	for _, s := range states {
		if p := s.position(); p >= 0 && !slices.Contains(known, p) {
			f.use(r, p)
		}
	}
}

// use gives the function a state of r.
func (f *function) use(r *registry, state int) {
	if r.states[state].mapped {
		f.maps = append(f.maps, state)
		return
	}
	f.states = append(f.states, state)
}

// all are the states of the function, values first, in the order of the description.
func (f *function) all() []int { return slices.Concat(f.states, f.maps) }

// Ingress routes the records of a topic to the given functions, unless module.yaml configures the
// ingresses. In that case it must contain this topic or an ingress with this ID.
func Ingress(topic string, functions ...string) {
	if topic == "" || len(functions) == 0 {
		panic("weir: Ingress(" + quoted(topic) + "): want a topic and the functions that get its records")
	}
	registered.ingresses = append(registered.ingresses, ingress{topic, functions})
}

// Egresses declares the egress IDs that the module writes to. Unless module.yaml configures them,
// each writes to the topic with the same name.
func Egresses(ids ...string) { registered.egresses = append(registered.egresses, ids...) }

// resolve gives functions that named no states all of them, once every init has run, and panics on what contradicts itself.
func (r *registry) resolve() {
	r.started = true
	for _, f := range r.functions {
		if !f.chosen {
			own := f.all()
			f.states, f.maps = f.states[:0], f.maps[:0]
			for i := range r.states {
				if r.states[i].windows == "" || slices.Contains(own, i) {
					f.use(r, i)
				}
			}
		}
		f.call = r.migrating(f)
		for _, state := range f.maps {
			f.renews = f.renews || r.states[state].expires == "use"
		}
		all := f.all()
		for i, a := range all {
			for _, b := range all[:i] {
				if r.states[a].name == r.states[b].name {
					panic("weir: " + f.name + " uses two states called " + quoted(r.states[a].name) +
						"; rename one, or name each function's states in Handle")
				}
			}
		}
	}
	for _, in := range r.ingresses {
		for _, name := range in.functions {
			if !r.has(name) {
				panic("weir: Ingress(" + quoted(in.topic) + "): no function " + quoted(name) + " is registered")
			}
		}
	}
}

func (r *registry) has(name string) bool {
	for _, f := range r.functions {
		if f.name == name {
			return true
		}
	}
	return false
}

// describe is the JSON document of weir_describe, in the form of functions.Description.
func (r *registry) describe() []byte {
	b := append([]byte(`{"abi":`), strconv.Itoa(abi.Version)...)
	b = append(b, `,"checksState":true,"echoesChecks":true`...)
	if workflowBodies != nil {
		b = append(b, `,"reportsReads":true`...)
	}
	b = appendList(appendList(b, "services", r.services), "config", r.config)
	b = append(b, `,"sdk":"`+sdkName+`","functions":[`...)
	for i, f := range r.functions {
		b = comma(b, i)
		b = appendQuoted(append(b, `{"type":`...), f.name)
		if f.versions != nil {
			b = append(append(append(b, `,"workflow":{"versions":[`...), f.versions...), `]}`...)
		}
		b = append(f.describeHandlers(f.describeRole(b)), `,"states":[`...)
		for j, s := range f.all() {
			b = appendQuoted(append(comma(b, j), `{"name":`...), r.states[s].name)
			if into := f.into(s); into >= 0 {
				b = appendQuoted(append(b, `,"into":`...), r.states[into].name)
			}
			b = r.states[s].describe(b)
		}
		for j, s := range f.moves {
			if j == 0 {
				b = append(b, `],"moves":[`...)
			}
			b = appendQuoted(comma(b, j), r.states[s].name)
		}
		b = append(b, `],"ingress":[`...)
		n := 0
		for _, in := range r.ingresses {
			for _, name := range in.functions {
				if name == f.name {
					b = appendQuoted(comma(b, n), in.topic)
					n++
				}
			}
		}
		b = append(b, `]}`...)
	}
	b = append(b, `],"ingresses":[`...)
	for i, topic := range r.topics() {
		b = appendQuoted(comma(b, i), topic)
	}
	b = append(b, `],"egresses":[`...)
	for i, id := range r.egresses {
		b = appendQuoted(comma(b, i), id)
	}
	if hostjson.Available() {
		r.require(abi.FeatureValues)
		b = append(b, `],"checksGo":true,"notes":[`...)
		for i, note := range r.notes {
			b = appendQuoted(comma(b, i), note)
		}
	}
	for i, feature := range r.features {
		if i == 0 {
			b = append(b, `],"features":[`...)
		}
		b = appendQuoted(comma(b, i), feature)
	}
	return append(b, `]}`...)
}

// describe appends the rest of a state's description.
func (d *declared) describe(b []byte) []byte {
	b = appendQuoted(append(b, `,"type":`...), d.codec)
	b = append(b, d.windows...)
	if d.expires != "" {
		b = append(append(b, `,"expires":{"after":"`...), d.expires...)
		b = append(strconv.AppendInt(append(b, `","millis":`...), d.ttl, 10), '}')
	}
	return append(b, '}')
}

// topics is every ingress topic once.
func (r *registry) topics() []string {
	var topics []string
	for i, in := range r.ingresses {
		seen := false
		for _, before := range r.ingresses[:i] {
			seen = seen || before.topic == in.topic
		}
		if !seen {
			topics = append(topics, in.topic)
		}
	}
	return topics
}

func comma(b []byte, i int) []byte {
	if i > 0 {
		b = append(b, ',')
	}
	return b
}

// checkTypeName says what is wrong with a function type's name, by the rules of functions.ParseTypeName.
func checkTypeName(s string) string {
	namespace, name, ok := strings.Cut(s, "/")
	if !ok || namespace == "" || name == "" || len(namespace) > 255 || len(name) > 255 {
		return "want namespace/name, each of 1 to 255 letters, digits, '.', '_' and '-'"
	}
	for _, c := range []byte(namespace + name) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '.', c == '_', c == '-':
		default:
			q := quoted([]byte{c})
			unquoted := q[1 : len(q)-1]
			return "character " + "'" + unquoted + "'" + " is not allowed; use letters, digits, '.', '_' and '-'"
		}
	}
	return ""
}
