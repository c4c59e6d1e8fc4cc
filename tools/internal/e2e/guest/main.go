// Command guest holds the functions under proof. A source takes inputs and fans each out to counters; a counter counts,
// tells so on an egress, and acknowledges to the source, which sends the branch on to the next counter until its hops are
// used up, at once or by a timer. Every message carries its sender's running number, every record the receiver's, so that order can be checked.
package main

import (
	"fmt"
	"time"

	"github.com/weir-run/weir/internal/testenv/workload"
	weir "github.com/weir-run/weir/sdk/go"
)

var (
	count = weir.Int64("count") // messages received, but for inputs
	sent  = weir.Int64("sent")  // messages sent
	seq   = weir.Int64("seq")   // last input; sources only
	wait  = weir.Int64("wait")  // of that input, in ms

	// A counter has its count in the other kinds of state too, which reach a backend on ways of their own.
	entry  = weir.Map[int64, int64]("entry")
	total  = weir.Sum("total")
	latest = weir.List[int64]("latest")
)

func init() {
	weir.Egresses(workload.Effects, workload.Acks)
	weir.Ingress(workload.Inputs, workload.Source)
	weir.Handle(workload.Source, source, count, sent, seq, wait)
	weir.Handle(workload.Counter, counter, count, sent, entry, total, latest)
}

// source takes an input from its ingress, the acknowledgement of a counter, or a timer. It does not guard against one that comes
// twice: what the platform doubles must show.
func source(c *weir.Call, text string) error {
	me, err := workload.ParseKey(c.Key(), 's')
	if err != nil {
		return err
	}
	if from, ok := c.Sender(); ok {
		m, err := workload.ParseMessage(text)
		if err != nil {
			return err
		}
		if from.Type == workload.Source {
			send(c, m)
		} else {
			acknowledged(c, me, m)
		}
		return nil
	}
	in, err := workload.ParseInput(text)
	if err != nil {
		return err
	}
	seq.Set(c, int64(in.Seq))
	wait.Set(c, int64(in.Wait))
	for branch := range in.Fanout {
		send(c, workload.Message{
			Token: workload.Token{Source: me, Seq: in.Seq, Branch: branch}, Hops: in.Hops, From: me,
		})
	}
	return nil
}

func acknowledged(c *weir.Call, me uint16, m workload.Message) {
	n := count.Get(c) + 1
	count.Set(c, n)
	c.Egress(workload.Acks).PutBytes(c.Key(), workload.Output{Message: m, Count: uint32(n)}.Append(nil))
	m.Hop++
	m.From = me
	if delay := time.Duration(wait.Get(c)) * time.Millisecond; delay > 0 {
		// The token must differ even if the input is in the topic twice, or one message replaces the other.
		c.After(delay).Token(fmt.Sprint(n)).SendBytes(workload.Source, c.Key(), m.Append(nil))
		return
	}
	send(c, m)
}

// send numbers a message and sends it to its counter.
func send(c *weir.Call, m workload.Message) {
	m.Number = next(c)
	c.SendBytes(workload.Counter, workload.CounterKey(m.Target()), m.Append(nil))
}

func next(c *weir.Call) uint32 {
	n := sent.Get(c) + 1
	sent.Set(c, n)
	return uint32(n)
}

// counter counts a message of a source or an HTTP client.
func counter(c *weir.Call, text string) error {
	me, err := workload.ParseKey(c.Key(), 'c')
	if err != nil {
		return err
	}
	m, err := workload.ParseMessage(text)
	if err != nil {
		return err
	}
	n := count.Get(c) + 1
	count.Set(c, n)
	if err := countAlso(c, n); err != nil {
		return err
	}
	c.Egress(workload.Effects).PutBytes(c.Key(), workload.Output{Message: m, Count: uint32(n)}.Append(nil))
	if m.HTTP {
		return c.Reply(n)
	}
	if m.Hop < m.Hops {
		m.From, m.Number = me, next(c)
		c.SendBytes(workload.Source, workload.SourceKey(m.Source), m.Append(nil))
	}
	return nil
}

// countAlso brings the other kinds of state to n. It fails, and so the effect is missed, when one of them was not at n-1.
func countAlso(c *weir.Call, n int64) error {
	listed := int64(0)
	for _, before := range latest.All(c) {
		listed += before
	}
	if mapped, sum := entry.Get(c, 0), total.Get(c); mapped != n-1 || sum != n-1 || listed != n-1 {
		return fmt.Errorf("the count is %d, its entry %d, its sum %d, its list %d", n-1, mapped, sum, listed)
	}
	entry.Set(c, 0, n)
	total.Add(c, 1)
	latest.Clear(c)
	latest.Append(c, n)
	return nil
}

func main() {}
