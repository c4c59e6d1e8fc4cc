package wasm

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/weir-run/weir/internal/guest/mirror"
	"github.com/weir-run/weir/internal/guest/worker"
)

// WorkerCommand is the argument that makes an executable a worker, which runs the modules of an
// untrusted tenant. Its main must call RunWorker.
const WorkerCommand = worker.Command

// RunWorker is the main function of a worker. It returns the exit code.
func RunWorker() int {
	w := &workerState{programs: map[string]*sharedProgram{}}
	fmt.Fprintln(os.Stderr, worker.Serve(w.serve))
	return 1
}

// pauseEvery is how long a guest runs before its worker asks whether it still has its turn.
const pauseEvery = time.Millisecond

// samplesEvery is how often a long call sends its samples, because the profile may end before it.
const samplesEvery = 50 * time.Millisecond

// suspendedAfter is far more than a slice of fuel takes. A longer gap is not counted as the guest's.
const suspendedAfter = 100 * time.Millisecond

// trimAfter is when a worker frees the garbage of a load. One that only serves a short wake has exited.
const trimAfter = 3 * workerLinger

// workerState is what a worker process holds. It trusts the server, and exits on any error that is
// not a guest's.
type workerState struct {
	modules, instances sync.Map // by ID

	mu       sync.Mutex
	programs map[string]*sharedProgram // by the key of their code
}

type sharedProgram struct {
	*program
	users int
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (w *workerState) module(id int) *Module {
	m, _ := w.modules.Load(id)
	return m.(*Module)
}

func (w *workerState) serve(lane *worker.Lane) {
	c := &serverLink{lane: lane}
	c.maps.Ask = func(request []byte) worker.Fields { return c.ask(askMap, request) }
	for order := []byte(nil); ; order = worker.Reuse(order) {
		var err error
		order, err = lane.Receive(order, math.MaxInt)
		exitOn(err)
		f := worker.Fields{Rest: order}
		switch op, id := f.Int(), f.Int(); op {
		case orderLoad:
			w.modules.Store(id, w.load(lane, f.Rest))
			exitOn(lane.Send())
			time.AfterFunc(trimAfter, debug.FreeOSMemory)
		case orderUnload:
			m, _ := w.modules.LoadAndDelete(id)
			exitOn(m.(*Module).Close())
			runtime.GC() // a finalizer unmaps the code
			debug.FreeOSMemory()
			exitOn(lane.Send())
		case orderTry:
			exitOn(lane.Send(reportTrial(w.module(id), f.Rest)))
		case orderCreate:
			s := &servedInstance{link: c}
			err := s.create(w.module(f.Int()), int64(f.Int()))
			if err == nil {
				w.instances.Store(id, s)
			}
			c.done(s.Instance, nil, err)
		case orderCall:
			s, _ := w.instances.Load(id)
			s.(*servedInstance).call(c, &f)
		case orderClose:
			if s, ok := w.instances.LoadAndDelete(id); ok {
				s.(*servedInstance).Close()
			}
			exitOn(lane.Send())
		}
	}
}

// load makes a module of its skeleton, its machine code and any image.
func (w *workerState) load(lane *worker.Lane, text []byte) *Module {
	var o moduleOrder
	files, err := lane.ReceiveFiles()
	exitOn(errors.Join(err, json.Unmarshal(text, &o)))
	w.mu.Lock()
	defer w.mu.Unlock()
	p := w.programs[o.Meta.Code]
	if p == nil {
		p = &sharedProgram{}
		p.program, err = programFrom(files[0], files[1])
		w.programs[o.Meta.Code] = p
	}
	exitOn(errors.Join(err, files[0].Close(), files[1].Close()))
	p.users++
	m := &Module{instanceMeta: o.Meta.instanceMeta, program: p.program, limits: o.limits(), secret: o.Secret}
	if len(files) > 2 {
		m.image = &image{extents: o.Meta.Extents, open: files[2]}
	}
	m.release = func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		p.users--
		if p.users > 0 {
			return nil
		}
		delete(w.programs, o.Meta.Code)
		return p.close()
	}
	return m
}

// serverLink is a worker's end of a lane.
type serverLink struct {
	lane      *worker.Lane
	maps      mirror.Client
	profile   Profile
	sampler   *sampler // of the running instance; nil outside of a call
	head, log worker.Message
	response  []byte
	resumed   time.Time     // of the server's last message
	reported  time.Time     // when samples were last sent
	paused    time.Duration // not yet added to the guest's deadline
}

func (c *serverLink) start(op int) worker.Message {
	var samples worker.Message
	if op == reportDone || c.sampler != nil && time.Since(c.reported) >= samplesEvery {
		samples, c.reported = c.profile.encode(), c.resumed
	}
	c.head = c.maps.Flush(c.head[:0].Bytes(c.log).Bytes(samples), op == reportDone).Int(op)
	c.log = c.log[:0]
	return c.head
}

// ask makes a round trip from within a guest's call. Its time counts only against the server's
// deadline, because the guest's is sized for host calls within one process.
func (c *serverLink) ask(op int, request []byte) worker.Fields {
	began := time.Now()
	if began.Sub(c.resumed) > suspendedAfter {
		began = c.resumed
	}
	exitOn(c.lane.Send(c.start(op), request))
	var err error
	c.response, err = c.lane.Receive(c.response, math.MaxInt)
	exitOn(err)
	f := worker.Fields{Rest: c.response}
	if f.Bool() {
		panic(errors.New("the server ended the call")) // wazero recovers, and the server knows why
	}
	if waited := time.Duration(f.Int()); c.sampler != nil { // a wait for its turn is not the guest's time
		c.sampler.since = c.sampler.since.Add(waited)
	}
	c.resumed, c.paused = time.Now(), c.paused+time.Since(began)
	return f
}

// done ends a conversation. i is nil if it could not be created.
func (c *serverLink) done(i *Instance, result []byte, err error) {
	fuel, dropped := 0, 0
	if i != nil {
		fuel, dropped = int(i.Fuel()), int(i.DroppedLines())
	}
	c.head = appendFailure(c.start(reportDone).Int(fuel, dropped), err)
	exitOn(c.lane.Send(c.head, result))
	c.response = worker.Reuse(c.response)
	c.maps.Reset(nil)
}

// servedInstance is an instance in a worker, which gets its memory and turns from the server.
type servedInstance struct {
	*Instance
	link   *serverLink // of the current conversation
	within Allowance   // follows the server's
}

func (s *servedInstance) create(m *Module, allowance int64) (err error) {
	s.within.limit, s.within.served = allowance, s
	s.Instance, err = m.NewInstance(unbounded, &s.within, func(level int, text []byte) {
		s.link.log = s.link.log.Int(level).Bytes(text)
	})
	if err == nil {
		s.PauseWith(s.awaitTurn)
	}
	return err
}

func (s *servedInstance) call(c *serverLink, f *worker.Fields) {
	s.link, c.resumed, c.paused = c, time.Now(), 0
	s.within.used.Store(int64(f.Int()))
	s.SetTime(int64(f.Int()), uint64(f.Int()))
	profiled := f.Bool()
	s.ServeMaps(nil)
	if f.Bool() {
		s.ServeMaps(&c.maps)
	}
	c.maps.Reset(f.Bytes())
	var out []byte
	var err error
	if profiled {
		c.sampler = &s.sampler
		out, err = s.CallProfiled(f.Rest, &c.profile)
		c.sampler = nil
	} else {
		out, err = s.Call(f.Rest)
	}
	c.done(s.Instance, out, err)
}

func (s *servedInstance) awaitTurn() (paused time.Duration) {
	c := s.link
	if time.Since(c.resumed) >= pauseEvery {
		c.ask(askPause, nil)
	}
	paused, c.paused = c.paused, 0
	return paused
}

// take replaces Allowance.take.
func (s *servedInstance) take(bytes int64) bool {
	f := s.link.ask(askTake, worker.Message{}.Int(int(bytes)))
	ok := f.Bool()
	s.within.used.Store(int64(f.Int()))
	return ok
}

// giveAll replaces Allowance.give, if the first try to create the instance has failed.
func (s *servedInstance) giveAll() { s.link.ask(askRelease, nil) }

// grow replaces membudget.Guest.Grow.
func (s *servedInstance) grow(pages []byte) {
	for len(pages) > 0 {
		f := s.link.ask(askCharge, worker.Message{}.Int(len(pages)))
		step, touch := f.Int(), f.Bool()
		for at := 0; touch && at < step; at += os.Getpagesize() {
			pages[at] = 0
		}
		pages = pages[step:]
	}
}
