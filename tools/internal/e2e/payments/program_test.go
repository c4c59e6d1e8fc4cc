//go:build payments

package payments

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// program is the input of a run. Each SDK has a workflow that interprets it.
type program struct {
	Root  string `json:"root"`  // the key of the first run, and of the book in which runs note outcomes
	Bank  string `json:"bank"`  // the URL for fetches
	Start int64  `json:"start"` // in Unix milliseconds
	Parts [][]op `json:"parts"` // the run continues as new between two parts
}

// op is a statement of a program. Do is one of these:
//
//	pay           pays Account, and notes the outcome under ID
//	accept        notes that the update ID has begun
//	sleep, timer  wait for Ms; in TypeScript, a timer is a setTimeout with a callback
//	until         waits until Ms after the program's start
//	each, all     run Ops in sequence, or in parallel
//	shield        runs Ops in a shield
//	inserted      runs Ops in even versions of the code, so each deployment inserts or removes steps
//	wait          runs Ops[0] if the signal ID arrives within Ms, and otherwise Ops[1]
//	bills         races a listener for the signal ID against Ms for each of Ops, and then pays those
//	              whose listener has received nothing
//	child, peer   run Ops in a child, or in a run of the next language's job
//	undo, keep    register Ops as a compensation, or withdraw all compensations
//	fail          returns a terminal error
//
// An outcome is a status and any receipt, "unknown", or "failed" for an error that is not unknown.
type op struct {
	Do      string `json:"do"`
	ID      string `json:"id"`
	Ms      int64  `json:"ms"` // for a fetch, its timeout or 0
	Ops     []op   `json:"ops,omitempty"`
	Account string `json:"account"` // equal payments share one
	Card    string `json:"card"`    // selects the bank's behavior
	Via     string `json:"via"`     // "request" or "fetch"
	Key     string `json:"key"`     // "own" or "uuid" if the code sets a key, and retries with it
	Change  string `json:"change"`  // "body" or "key" if even versions change that
}

// never is the length of a wait that no test outlasts, in milliseconds.
const never = 86_400_000

// event is something that the test does to a run.
type event struct {
	do    string // "cancel", "repair", or a handler such as "signal.raise"
	after string // the delay begins after the "next" or the "last" fault, or else at the start
	delay time.Duration
	tip   *op       // the input of an update
	step  int       // selects the step of a repair; 0 restarts the run
	sent  time.Time // when Weir had accepted it
}

// script is a program with its events, which happen concurrently after the start.
type script struct {
	program
	language  string
	early     []string // signals that are sent before the start
	events    []event
	cancelled bool
	stable    bool // no version changes its steps, and it ends after the last deployment
}

type generator struct {
	*rand.Rand
	script
	ids int
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// generate returns the script with this number, which depends only on the seed.
func generate(seed uint64, number int) script {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(number)))}
	g.language, g.Root = languages[number%len(languages)].name, fmt.Sprint("r", number)
	fate := g.IntN(10)
	g.stable = fate == 4
	for range pick(g, 1, 1, 2) {
		g.Parts = append(g.Parts, g.block(0))
	}
	last := &g.Parts[len(g.Parts)-1]
	repairs := g.IntN(2) == 0
	switch fate {
	case 0: // The payout is due only if nobody cancels in time.
		payout := op{Do: "shield", Ops: []op{g.pay()}}
		*last = append(*last, g.refundable(), op{Do: pick(g, "sleep", "timer", "timer"), Ms: never}, op{Do: "keep"}, payout)
		g.cancelled = true
		g.schedule(event{do: "cancel", after: "next"}, 3000)
	case 1:
		g.cancelled = true
		g.schedule(event{do: "cancel"}, 1500)
	case 2:
		*last = append(*last, g.refundable(), op{Do: "fail"})
	case 3, 4: // The run stays on its code or moves, and then survives a crash.
		*last = append(*last, g.gate("last"))
		g.schedule(event{do: "signal.raise", after: "next"}, 3000)
		repairs = false
	}
	if repairs && !g.cancelled {
		g.schedule(event{do: "repair", after: pick(g, "", "next", "next", "last"), step: g.IntN(2) * g.IntN(100)}, 3000)
	}
	for range g.IntN(3) {
		tip := op{Do: "each", Ops: []op{{Do: "accept", ID: g.id()}, {Do: "sleep", Ms: g.ms()}, g.pay()}}
		g.schedule(event{do: "update.tip", tip: &tip}, 1000)
	}
	if g.IntN(2) == 0 {
		g.schedule(event{do: "signal.raise"}, 1500)
	}
	return g.script
}

func (g *generator) schedule(e event, withinMs int) {
	e.delay = time.Duration(g.IntN(withinMs)) * time.Millisecond
	g.events = append(g.events, e)
}

func (g *generator) id() string {
	g.ids++
	return fmt.Sprint(g.Root, "-", g.ids)
}

func (g *generator) ms() int64 { return 50 + g.Int64N(500) }

func (g *generator) block(depth int) (ops []op) {
	for range 1 + g.IntN(3-depth) {
		ops = append(ops, g.statement(depth))
	}
	return ops
}

// statement nests up to a depth of 2. Only the first run gets signals, so they are at depth 0.
func (g *generator) statement(depth int) op {
	switch g.IntN([]int{14, 9, 6}[depth]) {
	case 0:
		return g.pay()
	case 1, 2: // equal payments
		first := g.pay()
		second := first
		second.ID = g.id()
		return op{Do: "each", Ops: []op{first, {Do: "sleep", Ms: g.ms()}, second}}
	case 3:
		return op{Do: "each", Ops: []op{{Do: pick(g, "sleep", "timer", "until"), Ms: 2 * g.ms()}, g.pay()}}
	case 4:
		if g.stable {
			return g.pay()
		}
		return op{Do: "each", Ops: []op{{Do: "inserted", Ops: []op{g.pay()}}, g.pay()}}
	case 5:
		return g.refundable()
	case 6:
		return op{Do: "all", Ops: []op{{Do: "each", Ops: g.block(depth + 1)}, {Do: "each", Ops: g.block(depth + 1)}}}
	case 7:
		return op{Do: "child", Ops: g.block(depth + 1)}
	case 8:
		return op{Do: "peer", ID: g.id(), Ops: g.block(depth + 1)}
	case 9, 10:
		return op{Do: "each", Ops: []op{g.statement(2), g.gate("next")}}
	}
	wait := op{Do: pick(g, "wait", "wait", "bills"), ID: g.id(), Ms: g.ms(), Ops: []op{g.pay(), g.pay()}}
	if g.language == "rust" { // a race drops the losing branch
		wait.Do = "wait"
	}
	switch g.IntN(4) {
	case 0:
		g.early = append(g.early, wait.ID)
	case 1, 2:
		g.schedule(event{do: "signal." + wait.ID}, 1500)
	}
	return wait
}

// gate returns a wait that keeps the run open until after a fault.
func (g *generator) gate(after string) op {
	wait := op{Do: "wait", ID: g.id(), Ms: never, Ops: []op{g.pay(), g.pay()}}
	g.schedule(event{do: "signal." + wait.ID, after: after}, 500)
	return wait
}

func (g *generator) pay() op {
	o := op{
		Do: "pay", ID: g.id(), Card: pick(g, cards...), Via: pick(g, "request", "fetch"),
		Key: pick(g, "", "", "own", "uuid"), Change: pick(g, "", "", "", "", "body", "key"),
	}
	o.Account = o.ID
	if g.stable {
		o.Change = ""
	}
	if g.language == "rust" {
		o.Via = "request"
	}
	if o.Via == "fetch" {
		o.Ms = pick[int64](g, 0, 0, 250)
	} else if *edition < 3 {
		o.Key = "" // only a fetch could set one
	}
	return o
}

// refundable returns a payment that is preceded by the registration of its refund.
func (g *generator) refundable() op {
	return op{Do: "each", Ops: []op{{Do: "undo", Ops: []op{g.pay()}}, g.pay()}}
}

func (o op) String() string {
	text := strings.Join(strings.Fields(fmt.Sprint(o.Do, " ", o.ID, " ", o.Card, " ", o.Via, " ", o.Key, " ", o.Change)), " ")
	if o.Ms > 0 {
		text += fmt.Sprint(" ", o.Ms, "ms")
	}
	if o.Ops != nil {
		text += fmt.Sprint(o.Ops)
	}
	return text + ";"
}

func (e event) String() string {
	return fmt.Sprintf("{%s after=%q %v step=%d %v}", e.do, e.after, e.delay, e.step, e.tip)
}
