package wasm

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"
)

// specCommand is a command of the WebAssembly test suite, in the format of wast2json.
type specCommand struct {
	Type, Filename, Name, Text string
	Line                       int
	Action                     struct {
		Type, Module, Field string
		Args                []specValue
	}
	Expected []specValue
}

type specValue struct {
	Type     string
	LaneType string `json:"lane_type"`
	Value    any    // a string, or one for each lane
}

// specWords returns values in wazero's encoding, and the bits of each word that the suite specifies.
func specWords(t *testing.T, values []specValue) (words, masks []uint64) {
	for _, v := range values {
		lanes, isVector := v.Value.([]any)
		if !isVector {
			lanes, v.LaneType = []any{v.Value}, v.Type
		}
		width, err := strconv.Atoi(v.LaneType[1:])
		isReference := err != nil
		if isReference {
			width = 64
		}
		quietNaN := map[int]uint64{32: 0x7FC << 20, 64: 0x7FF8 << 48}[width]
		for k, lane := range lanes {
			bits, mask := uint64(0), ^uint64(0)>>(64-width)
			switch lane {
			case "null":
			case "nan:canonical":
				bits, mask = quietNaN, mask>>1
			case "nan:arithmetic":
				bits, mask = quietNaN, quietNaN
			default:
				bits, err = strconv.ParseUint(lane.(string), 10, 64)
				noError(t, err)
				if isReference {
					bits++ // 0 is null
				}
			}
			shift := k * width % 64
			if shift == 0 {
				words, masks = append(words, 0), append(masks, 0)
			}
			words[len(words)-1] |= bits << shift
			masks[len(masks)-1] |= mask << shift
		}
	}
	return words, masks
}

// specScript runs the commands of one file.
type specScript struct {
	dir       string
	untrusted bool
	instances map[string]*Instance // the latest has no name; nil if it was refused
	shared    map[*Instance]bool   // other modules import from these
	counts    map[string]int
}

// decodeAny is decode for a module without Weir's exports.
func decodeAny(b []byte) (*module, error) {
	m, refusal := decode(b)
	if refusal != nil && refusal.Code == MissingExport && !m.hasMemory {
		withMemory := *m
		withMemory.hasMemory = true
		refusal = withMemory.check()
	}
	if refusal != nil && refusal.Code != MissingExport {
		return nil, refusal
	}
	return m, nil
}

// startAny does to a module what the compiler child and the server do, except for calling the ABI.
func startAny(t *testing.T, b []byte, untrusted bool, memory int64) (*Instance, error) {
	m, err := decodeAny(b)
	if err != nil {
		return nil, err
	}
	dir := t.TempDir()
	if err := m.build(dir, "", false, untrusted); err != nil {
		return nil, err
	}
	c := &code{cache: &codeCache{untrusted: untrusted}}
	noError(t, c.load(dir))
	t.Cleanup(func() { noError(t, c.program.close()) })
	i, err := launchTrial(c.program, m, Limits{Memory: memory, belt: time.Hour}.withDefaults())
	noError(t, err)
	t.Cleanup(i.Close)
	if m.start >= 0 {
		_, err = callAny(i, exportStart)
	}
	return i, err
}

// callAny calls an export. Unlike a server, it keeps using an instance after a trap.
func callAny(i *Instance, name string, args ...uint64) ([]uint64, error) {
	i.begin()
	i.depth.Set(uint64(i.limits.Depth))
	return i.guest.ExportedFunction(name).Call(i.ctx, args...)
}

// module runs a command that has a module, and returns the name under which it is counted.
func (s *specScript) module(t *testing.T, c *specCommand) (string, error) {
	b, err := os.ReadFile(filepath.Join(s.dir, c.Filename))
	noError(t, err)
	i, err := startAny(t, b, s.untrusted, 128<<20) // qemu keeps 4 MB for each GB that was ever reserved
	refusal, refused := errors.AsType[*Refusal](err)
	if refused && refusal.Code == ForbiddenImport {
		// It might have changed what it imports.
		maps.DeleteFunc(s.instances, func(_ string, i *Instance) bool { return s.shared[i] })
	}
	switch {
	case c.Type == "module":
		s.instances[""], s.instances[c.Name] = i, i
		if refused && (refusal.Code == ForbiddenImport || refusal.Code == ForbiddenInstruction || refusal.Code == Limit) {
			return "unsupported modules", nil
		}
		return "valid modules", err
	case refused, err != nil && c.Type == "assert_uninstantiable":
		return "invalid modules", nil
	case strings.HasPrefix(c.Text, "unknown memory"):
		// startAny has added the memory without which a server refuses any module.
		if m, refusal := decode(b); refusal != nil && !m.hasMemory {
			return "invalid modules", nil
		}
	}
	return "", fmt.Errorf("got %v, want a refusal: %s", err, c.Text)
}

// action is like module, for a command that calls a function or reads a global.
func (s *specScript) action(t *testing.T, c *specCommand) (_ string, err error) {
	i := s.instances[c.Action.Module]
	if i == nil {
		return "actions that need an unsupported module", nil
	}
	var got []uint64
	if c.Action.Type == "get" {
		got = []uint64{i.guest.ExportedGlobal(c.Action.Field).Get()}
	} else {
		args, _ := specWords(t, c.Action.Args)
		got, err = callAny(i, c.Action.Field, args...)
	}
	if c.Text != "" {
		if want := specTraps.Replace(strings.TrimRight(c.Text, " 0123456789")); err == nil || !strings.Contains(err.Error(), want) {
			return "", fmt.Errorf("got %x, %v; want %s", got, err, want)
		}
		return "traps", nil
	}
	if err != nil || c.Type == "action" {
		return "results", err
	}
	want, masks := specWords(t, c.Expected)
	for k := range want {
		if got[k]&masks[k] != want[k] {
			return "", fmt.Errorf("%s%v = %x, want %x", c.Action.Field, c.Action.Args, got, want)
		}
	}
	return "results", nil
}

// specTraps translates the suite's names of traps.
var specTraps = strings.NewReplacer(
	"call stack exhausted", ErrDepth.Error(),
	"out of bounds table access", "invalid table access",
	"undefined element", "invalid table access",
	"uninitialized element", "invalid table access",
)

func (s *specScript) run(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	noError(t, err)
	var script struct{ Commands []*specCommand }
	noError(t, json.Unmarshal(text, &script))
	for _, c := range script.Commands {
		run := s.action
		switch {
		case c.Type == "register":
			s.shared[s.instances[c.Name]] = true
			continue
		case strings.HasSuffix(c.Filename, ".wat"): // tests a parser of the text format
			continue
		case c.Filename != "":
			run = s.module
		}
		kind, err := run(t, c)
		if err != nil {
			t.Errorf("line %d: %s: %v", c.Line, c.Type, err)
		}
		s.counts[kind]++
	}
}

// runSpec runs the matching files of the WebAssembly 2.0 suite, which wazero's module contains.
func runSpec(t *testing.T, pattern string, untrusted bool) (counts map[string]int) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/tetratelabs/wazero").Output()
	noError(t, err)
	dir := filepath.Join(strings.TrimSpace(string(root)), "internal/integration_test/spectest/v2/testdata")
	files, err := filepath.Glob(filepath.Join(dir, pattern+".json"))
	if len(files) == 0 {
		t.Fatalf("%s has no %s.json (%v)", dir, pattern, err)
	}
	counts = map[string]int{}
	for _, file := range files {
		s := specScript{dir, untrusted, map[string]*Instance{}, map[*Instance]bool{}, counts}
		t.Run(filepath.Base(file), func(t *testing.T) { s.run(t, file) })
	}
	return counts
}

var specUntrusted = flag.Bool("untrusted", false, "run the WebAssembly suite as with --untrusted-tenants")

func TestWebAssemblySuite(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(compilerGC))
	// The numbers reveal a module that is refused by mistake.
	want := map[string]int{
		"valid modules": 1406, "invalid modules": 2982, "results": 45036, "traps": 1499,
		"unsupported modules": 193, "actions that need an unsupported module": 1777,
	}
	if got := runSpec(t, "*", *specUntrusted); !maps.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func TestExpandedRemainders(t *testing.T) {
	defer func(before bool) { expandRemainders = before }(expandRemainders)
	expandRemainders = true
	runSpec(t, "i[36][24]", false)
	runSpec(t, "int_exprs", false)
}
