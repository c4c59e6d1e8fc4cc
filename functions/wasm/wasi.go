package wasm

import (
	"context"
	"fmt"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
)

// hostModule is the module of Weir's own imports. yieldName is the import that the rewriter adds.
const (
	hostModule = "weir"
	yieldName  = "yield"
	wasiModule = "wasi_snapshot_preview1"
)

// signature holds value types in the encoding of the binary format.
type signature struct{ params, results string }

const (
	i32 = "\x7f"
	i64 = "\x7e"
)

// WASI error numbers.
const (
	errnoSuccess = 0
	errnoBadF    = 8
	errnoFault   = 21
	errnoInval   = 28
)

// costHostCall is the fuel for entering the host (about 45 ns). Any work there is charged on top.
const costHostCall = 128

// hostFunc is an import that guests may use. The high half of a 32-bit parameter on the stack is
// garbage. A nil run returns EBADF, because guests have no files, directories or sockets.
type hostFunc struct {
	name string
	typ  signature
	run  func(i *Instance, stack []uint64)
}

var weirFuncs = []hostFunc{
	{yieldName, signature{}, (*Instance).yield},
	{"log", signature{i32 + i32 + i32, ""}, (*Instance).guestLog},
	{"map_get", signature{i32 + i32 + i32 + i32 + i32 + i32, i32}, (*Instance).mapGet},
	{"map_set", signature{i32 + i32 + i32 + i32 + i32 + i32 + i32, i32}, (*Instance).mapSet},
	{"map_set_all", signature{i32 + i32, i32}, (*Instance).mapSetAll},
	{"map_delete", signature{i32 + i32 + i32 + i32 + i32, i32}, (*Instance).mapDelete},
	{"map_next", signature{i32 + i32 + i32 + i32 + i32 + i32 + i32, i32}, (*Instance).mapNext},
	{"value_decode", signature{i32 + i32 + i32 + i32, i32}, (*Instance).valueDecode},
	{"value_encode", signature{i32 + i32 + i32 + i32 + i32, i32}, (*Instance).valueEncode},
}

// wasiFuncs are the WASI functions that guests may import. Clocks, random numbers and standard
// output work. The others return a fixed result at once, and exist because Go guests import them.
var wasiFuncs = []hostFunc{
	{"args_get", signature{i32 + i32, i32}, succeed},
	{"args_sizes_get", signature{i32 + i32, i32}, (*Instance).emptySizes},
	{"environ_get", signature{i32 + i32, i32}, succeed},
	{"environ_sizes_get", signature{i32 + i32, i32}, (*Instance).emptySizes},
	{"clock_res_get", signature{i32 + i32, i32}, (*Instance).clockResolution},
	{"clock_time_get", signature{i32 + i64 + i32, i32}, (*Instance).clockTime},
	{"random_get", signature{i32 + i32, i32}, (*Instance).randomBytes},
	{"sched_yield", signature{"", i32}, succeed},
	{"poll_oneoff", signature{i32 + i32 + i32 + i32, i32}, (*Instance).poll},
	{"proc_exit", signature{i32, ""}, (*Instance).exit},
	{"proc_raise", signature{i32, i32}, nil},
	{"fd_write", signature{i32 + i32 + i32 + i32, i32}, (*Instance).fdWrite},
	{"fd_fdstat_get", signature{i32 + i32, i32}, (*Instance).fdStat},
	{"fd_advise", signature{i32 + i64 + i64 + i32, i32}, nil},
	{"fd_allocate", signature{i32 + i64 + i64, i32}, nil},
	{"fd_close", signature{i32, i32}, nil},
	{"fd_datasync", signature{i32, i32}, nil},
	{"fd_fdstat_set_flags", signature{i32 + i32, i32}, nil},
	{"fd_fdstat_set_rights", signature{i32 + i64 + i64, i32}, nil},
	{"fd_filestat_get", signature{i32 + i32, i32}, nil},
	{"fd_filestat_set_size", signature{i32 + i64, i32}, nil},
	{"fd_filestat_set_times", signature{i32 + i64 + i64 + i32, i32}, nil},
	{"fd_pread", signature{i32 + i32 + i32 + i64 + i32, i32}, nil},
	{"fd_prestat_get", signature{i32 + i32, i32}, nil},
	{"fd_prestat_dir_name", signature{i32 + i32 + i32, i32}, nil},
	{"fd_pwrite", signature{i32 + i32 + i32 + i64 + i32, i32}, nil},
	{"fd_read", signature{i32 + i32 + i32 + i32, i32}, nil},
	{"fd_readdir", signature{i32 + i32 + i32 + i64 + i32, i32}, nil},
	{"fd_renumber", signature{i32 + i32, i32}, nil},
	{"fd_seek", signature{i32 + i64 + i32 + i32, i32}, nil},
	{"fd_sync", signature{i32, i32}, nil},
	{"fd_tell", signature{i32 + i32, i32}, nil},
	{"path_create_directory", signature{i32 + i32 + i32, i32}, nil},
	{"path_filestat_get", signature{i32 + i32 + i32 + i32 + i32, i32}, nil},
	{"path_filestat_set_times", signature{i32 + i32 + i32 + i32 + i64 + i64 + i32, i32}, nil},
	{"path_link", signature{i32 + i32 + i32 + i32 + i32 + i32 + i32, i32}, nil},
	{"path_open", signature{i32 + i32 + i32 + i32 + i32 + i64 + i64 + i32 + i32, i32}, nil},
	{"path_readlink", signature{i32 + i32 + i32 + i32 + i32 + i32, i32}, nil},
	{"path_remove_directory", signature{i32 + i32 + i32, i32}, nil},
	{"path_rename", signature{i32 + i32 + i32 + i32 + i32 + i32, i32}, nil},
	{"path_symlink", signature{i32 + i32 + i32 + i32 + i32, i32}, nil},
	{"path_unlink_file", signature{i32 + i32 + i32, i32}, nil},
	{"sock_accept", signature{i32 + i32 + i32, i32}, nil},
	{"sock_recv", signature{i32 + i32 + i32 + i32 + i32 + i32, i32}, nil},
	{stdlibName, signature{i32 + i32 + i32 + i32 + i32, i32}, (*Instance).stdlibCall},
	{"sock_shutdown", signature{i32 + i32, i32}, nil},
}

func hostFuncs(module string) []hostFunc {
	switch module {
	case hostModule:
		return weirFuncs
	case wasiModule:
		return wasiFuncs
	}
	return nil
}

func hostSignature(module, name string) (signature, bool) {
	for _, f := range hostFuncs(module) {
		if f.name == name {
			return f.typ, true
		}
	}
	return signature{}, false
}

func instantiateHost(ctx context.Context, rt wazero.Runtime, untrusted bool) error {
	for _, name := range []string{hostModule, wasiModule} {
		b := rt.NewHostModuleBuilder(name)
		for _, f := range hostFuncs(name) {
			if run := untrustedFuncs[f.name]; untrusted && run != nil {
				f.run = run
			}
			b.NewFunctionBuilder().WithGoModuleFunction(timed(f.name, f.bind()), valueTypes(f.typ.params), valueTypes(f.typ.results)).Export(f.name)
		}
		if _, err := b.Instantiate(withYieldListener(ctx)); err != nil {
			return fmt.Errorf("instantiate host module %s: %w", name, err)
		}
	}
	return nil
}

func valueTypes(s string) []api.ValueType {
	t := make([]api.ValueType, len(s))
	for i := range t {
		t[i] = s[i]
	}
	return t
}

// bind adapts f to wazero. It finds the instance through the call's guestContext.
func (f hostFunc) bind() api.GoModuleFunction {
	if f.name == yieldName {
		return api.GoModuleFunc(func(ctx context.Context, _ api.Module, stack []uint64) { ctx.(*guestContext).instance.yield(stack) })
	}
	run := f.run
	// These charge costHostCall themselves; see chargeMap.
	if strings.HasPrefix(f.name, "map_") || strings.HasPrefix(f.name, "value_") || f.name == stdlibName {
		return api.GoModuleFunc(func(ctx context.Context, _ api.Module, stack []uint64) { run(ctx.(*guestContext).instance, stack) })
	}
	if run == nil {
		run = func(_ *Instance, stack []uint64) { stack[0] = errnoBadF }
	}
	return api.GoModuleFunc(func(ctx context.Context, _ api.Module, stack []uint64) {
		i := ctx.(*guestContext).instance
		i.charge(costHostCall)
		run(i, stack)
	})
}

func succeed(_ *Instance, stack []uint64) { stack[0] = errnoSuccess }

// answer sets the result of a WASI call that writes to guest memory.
func answer(stack []uint64, written bool) {
	stack[0] = errnoSuccess
	if !written {
		stack[0] = errnoFault
	}
}

func (i *Instance) emptySizes(stack []uint64) {
	if hook := i.onReadArgs; hook != nil {
		i.onReadArgs = nil
		hook()
	}
	answer(stack, i.memory.WriteUint32Le(uint32(stack[0]), 0) && i.memory.WriteUint32Le(uint32(stack[1]), 0))
}

func (i *Instance) clockResolution(stack []uint64) {
	answer(stack, i.memory.WriteUint64Le(uint32(stack[1]), 1000))
}

// clockTime returns the batch's time as the wall clock. The monotonic clock is virtual: it advances
// only when the guest reads it or sleeps, and so reveals nothing about the host.
func (i *Instance) clockTime(stack []uint64) {
	t := i.clock.monotonic()
	if uint32(stack[0]) == wallClock {
		t, i.clock.wallRead = i.clock.wall, true
	}
	answer(stack, i.memory.WriteUint64Le(uint32(stack[2]), uint64(t)))
}

// wallClock is WASI's ID of the real-time clock. All other clocks are monotonic here.
const wallClock = 0

// clock is the guest's view of time, in nanoseconds.
type clock struct {
	wall     int64
	ticks    int64
	wallRead bool // the guest has read the wall clock
}

// tick is added to the monotonic clock at each read, since Go's runtime divides by its differences.
const tick = 1000

func (c *clock) monotonic() int64 {
	c.ticks += tick
	return c.ticks
}

// Layout of WASI's subscription and event.
const (
	subscriptionBytes = 48
	eventBytes        = 32
)

// poll completes every subscription immediately. A sleep only advances the monotonic clock.
func (i *Instance) poll(stack []uint64) {
	in, out, n, count := uint32(stack[0]), uint32(stack[1]), uint32(stack[2]), uint32(stack[3])
	if n == 0 || n > wasmPage/subscriptionBytes {
		stack[0] = errnoInval
		return
	}
	i.charge(int64(n) * subscriptionBytes)
	subs, ok1 := i.memory.Read(in, n*subscriptionBytes)
	events, ok2 := i.memory.Read(out, n*eventBytes)
	if !ok1 || !ok2 || !i.memory.WriteUint32Le(count, n) {
		stack[0] = errnoFault
		return
	}
	now, latest := i.clock.ticks, i.clock.ticks
	for k := range int(n) {
		s, e := subs[k*subscriptionBytes:][:subscriptionBytes], events[k*eventBytes:][:eventBytes]
		user, kind := le.Uint64(s), s[8]
		if kind == 0 {
			wait := int64(le.Uint64(s[24:]))
			if absolute := s[40]&1 != 0; absolute {
				wait -= now
			}
			latest = max(latest, now+min(wait, maxSleep))
		}
		clear(e)
		le.PutUint64(e, user)
		e[10] = kind
	}
	i.clock.ticks = latest
	stack[0] = errnoSuccess
}

// maxSleep limits one sleep to an hour, in nanoseconds, so that the clock cannot overflow.
const maxSleep = int64(3600e9)

func (i *Instance) exit(stack []uint64) {
	panic(fmt.Errorf("%w: the guest exited with code %d", ErrTrap, uint32(stack[0])))
}

// fdStat describes standard input and output as character devices.
func (i *Instance) fdStat(stack []uint64) {
	if uint32(stack[0]) > 2 {
		stack[0] = errnoBadF
		return
	}
	b, ok := i.memory.Read(uint32(stack[1]), 24)
	if ok {
		clear(b)
		b[0] = 2
	}
	answer(stack, ok)
}
