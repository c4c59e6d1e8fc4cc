package wasm

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/weir-run/weir/internal/base/loglimit"
	"github.com/weir-run/weir/internal/base/membudget"
	"github.com/weir-run/weir/internal/guest/mirror"
	"github.com/weir-run/weir/internal/guest/worker"
)

// workerGrace is added to the limits that a worker should enforce itself, before it is killed.
const workerGrace = 5 * time.Second

// remoteInstance is the server's side of an instance in a worker, and validates all that the worker
// sends. An instance holds nothing that a new one would miss, so it replaces a lost one silently.
type remoteInstance struct {
	front  *Instance // has the caller's settings, and the results
	module *Module
	within *Allowance
	fuel   int64 // the largest limit of a call, before any extension

	worker       *tenantWorker // nil while no worker has the instance
	id           int
	taken, grown int64 // bytes of within, and of charge
	charge       membudget.Guest
	dropped      int64 // log lines, as last reported

	maps       mirror.Server
	head, body worker.Message
	received   []byte
	conversation
}

// conversation is the state of one order that runs the guest.
type conversation struct {
	maxFuel  int64
	deadline time.Time
	profile  *Profile // may be nil
	ended    error    // why the server has ended the call
	done     bool
	result   []byte
	failure  error
}

func (m *Module) newRemoteInstance(within *Allowance, log func(int, []byte)) (*Instance, error) {
	// The worker applies the real limit, and adds lines about what it has dropped.
	i := &Instance{log: logBook{Bucket: loglimit.New(log, 4*m.limits.LogBytes)}}
	i.random.seed = rand.Uint64() // until SetTime
	r := &remoteInstance{front: i, module: m, within: within, charge: within.owner, fuel: m.callLimits().Fuel}
	if m.workflowLimit() != nil {
		r.fuel = max(r.fuel, defaultFuel)
	}
	if err := r.run(func() error { return nil }); err != nil {
		return nil, err
	}
	i.remote = r
	return i, nil
}

// run calls work when the instance exists in a worker.
func (r *remoteInstance) run(work func() error) error {
	return rerun(func(alone bool) error {
		if alone {
			r.close()
			r.module.tenant.alone.Lock()
			defer r.module.tenant.alone.Unlock()
			defer r.close()
		}
		if r.worker == nil || !r.worker.Alive() {
			r.close()
			if err := r.create(alone); err != nil {
				r.close()
				return err
			}
		}
		return work()
	})
}

func (r *remoteInstance) create(alone bool) (err error) {
	if r.worker, err = r.module.tenant.acquire(alone); err != nil {
		return err
	}
	r.id, r.dropped = int(r.worker.lastID.Add(1)), 0
	r.worker.Grant(worker.Grant{Instances: 1})
	module, err := r.worker.load(r.module)
	if err != nil {
		return err
	}
	fuel := r.fuel
	if r.module.InitEach {
		fuel = 2 * snapshotFuel
	}
	r.maps.Begin(nil, nil, true)
	return r.converse(fuel, nil, r.head[:0].Int(orderCreate, r.id, module, int(r.within.limit)), nil)
}

func (r *remoteInstance) close() {
	if r.worker == nil {
		return
	}
	_ = r.worker.order(orderClose, r.id, nil) // a dead worker has freed it too
	r.release()
	r.worker.Grant(worker.Grant{Instances: -1})
	r.module.tenant.release(r.worker)
	r.worker = nil
}

func (r *remoteInstance) release() {
	r.worker.Grant(worker.Grant{Bytes: -r.taken, Charged: -r.grown})
	r.within.give(r.taken)
	r.charge.Close()
	r.taken, r.grown = 0, 0
}

func (r *remoteInstance) call(in []byte, p *Profile) ([]byte, error) {
	i, direct := r.front, false
	work := func() error {
		began := time.Now()
		r.body = r.maps.Begin(worker.Reuse(r.body), i.maps, direct)
		if r.maps.Prefetched() {
			p.addSince("map_get", began)
		}
		r.head = r.head[:0].Int(orderCall, r.id, int(r.within.used.Load()), int(i.random.millis), int(i.random.seed))
		r.head = r.head.Bool(p != nil).Bool(i.maps != nil).Bytes(r.body)
		return r.converse(r.fuel, p, r.head, in)
	}
	i.spent = 0
	i.dead = r.run(work)
	if errors.Is(i.dead, mirror.ErrRefused) { // the guest must see the refusal
		r.close()
		direct = true
		i.dead = r.run(work)
	}
	if i.dead != nil {
		return nil, i.dead
	}
	return r.result, nil
}

// converse sends an order, and serves the guest until it is done.
func (r *remoteInstance) converse(fuel int64, p *Profile, order, batch []byte) error {
	cover, err := r.charge.Cover(r.module.Memory)
	if err != nil {
		return &Failure{Kind: err, Text: err.Error()}
	}
	defer cover.Release()
	now, longest := time.Now(), r.module.limits.longest(fuel)
	r.conversation = conversation{maxFuel: 2 * extendedFuel(fuel), deadline: now.Add(longest), profile: p}
	r.front.log.begin(now)
	r.charge.Begin()
	// Only one long host call keeps a worker from asking for its turn.
	silence, before := longest/4+workerGrace, r.front.spent
	err = r.worker.Converse(silence, func(l *worker.Lane) error {
		for err := l.Send(order, batch); ; err = l.Send(r.body) {
			if err == nil { // a key and a value may overlap in the guest's memory
				r.received, err = l.Receive(r.received, int(min(2*r.memory(), MaxOutputBytes)+r.front.log.Rate()+maxEnvelope))
			}
			if err == nil {
				err = r.handle(r.received)
			}
			if err != nil || r.done {
				return err
			}
			left := time.Until(r.deadline) + workerGrace
			if left < 0 {
				return worker.ErrTimeout
			}
			l.Deadline = time.Now().Add(min(left, silence))
		}
	})
	r.body = worker.Reuse(r.body)
	r.maps.End()
	r.front.spent = max(r.front.spent, before+r.maps.Work)
	// A worker can report too little fuel, so it also pays for time that its fuel cannot explain.
	debt := r.worker.Pay(time.Duration((r.front.spent - before) / (unitsPerSecond / 1e9) * beltFactor))
	r.front.spent += FuelFor(debt)
	if err == nil && r.ended != nil {
		return &Failure{Kind: r.ended, Text: r.ended.Error()}
	}
	return cmp.Or(err, r.failure)
}

// memory returns the size of the guest's memory, as far as the budget has admitted it.
func (r *remoteInstance) memory() int64 { return r.module.Memory + r.grown }

// handle acts on a copy of a worker's message, and puts the response in r.body. An error means that
// the worker is faulty.
func (r *remoteInstance) handle(message []byte) error {
	f := worker.Fields{Rest: message}
	lines := worker.Fields{Rest: f.Bytes()}
	for lines.More() {
		level, text := lines.Int32(), lines.AtMost(loglimit.MaxLine)
		if lines.Err != nil {
			return lines.Err
		}
		r.front.log.Line(level, text)
	}
	if err := r.profile.merge(f.AtMost(2 * maxSampleBytes)); err != nil {
		return err
	}
	began, before := time.Now(), r.maps.Work
	if err := r.maps.Apply(&f); errors.Is(err, mirror.ErrRefused) {
		r.ended = cmp.Or(r.ended, err)
	} else if err != nil {
		return err
	}
	op, paused := f.Within(reportDone, askRelease), time.Duration(0)
	if op != askMap && r.maps.Work > before { // the worker times only the requests for maps
		r.profile.addSince("map_set", began)
	}
	if op == reportDone {
		return r.finish(&f)
	}
	if r.front.pause != nil {
		paused = r.front.pause()
	}
	r.deadline, r.body = r.deadline.Add(paused), r.body[:0].Bool(false).Int(int(paused))
	switch {
	case r.ended != nil:
	case r.maps.Work > r.maxFuel:
		r.ended = ErrFuel
	case time.Now().After(r.deadline):
		r.ended = r.module.limits.tooLong(r.module.limits.longest(r.fuel))
	case op == askMap:
		r.body = r.maps.Respond(r.body, &f, int(r.memory()))
	case op == askTake:
		r.take(int64(f.Within(0, int(r.module.Script.memory(r.module.limits.Memory)-r.taken))))
	case op == askCharge:
		r.grow(int64(f.Within(0, int(r.taken-r.grown))))
	case op == askRelease:
		r.release()
	}
	if r.ended != nil {
		r.body = r.body[:0].Bool(true)
	}
	return f.Err
}

func (r *remoteInstance) take(bytes int64) {
	ok := r.within.take(bytes)
	if ok {
		r.taken += bytes
		r.worker.Grant(worker.Grant{Bytes: bytes})
	}
	r.body = r.body.Bool(ok).Int(int(r.within.used.Load()))
}

func (r *remoteInstance) grow(rest int64) {
	step, touch, err := r.charge.Step(rest)
	if err != nil {
		r.ended = err
		return
	}
	r.grown += step
	r.worker.Grant(worker.Grant{Charged: step})
	r.body = r.body.Int(int(step)).Bool(touch)
}

func (r *remoteInstance) finish(f *worker.Fields) error {
	r.front.spent += min(max(int64(f.Int()), 0), r.maxFuel)
	r.dropped = int64(f.Within(0, math.MaxInt/2))
	r.failure = readFailure(f)
	r.result, r.done = f.Rest, true
	if r.failure == nil && len(r.result) > MaxOutputBytes {
		return worker.ErrProtocol
	}
	return f.Err
}
