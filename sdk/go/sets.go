package weir

import "github.com/weir-run/weir/sdk/abi"

// A call of the host costs a module as much as all else of a simple message (BenchmarkKinds in runtime/taskmanager). So what a batch sets in maps and gives to
// aggregates waits in Call.sets, and goes to the host together: ahead of a read by the same address, ahead of any other write, and at the end.
//
// Who is refused then is no longer running. The module gives the batch up, and the host runs its messages one by one: a batch of one address puts
// nothing off. That takes 32 MiB of writes. Lists and broadcast states, which are full sooner, are written at once.

// set writes an entry, or gives an aggregate a number; later, if it may wait.
func (c *Call) set(index int, key, value []byte, waits bool) {
	group, message := c.pass.Place()
	if waits && c.sets.Add(group, message, index, key, value) {
		return
	}
	c.flush()
	c.checkMap(c.hostMaps().MapSet(group, message, index, key, value))
}

// fitsNumber and addNumber let the compiler inline those of abi.Sets into generic methods, which it compiles in a package that does not import abi.
func (c *Call) fitsNumber() bool { return c.sets.FitsNumber() }

func (c *Call) addNumber(group, message, index int, key, value uint64) {
	c.sets.AddNumber(group, message, index, key, value)
}

// reader is the group at hand, once the host has all that it has set.
func (c *Call) reader() int {
	group, _ := c.pass.Place()
	if c.sets.Has(group) {
		c.flush()
	}
	return group
}

// flush makes the sets that wait.
func (c *Call) flush() {
	if !c.sets.Empty() && c.setAll(c.sets.Take()) != 0 {
		c.refused = true
	}
}

// endSets makes the sets that wait, and has no more wait in this batch.
func (c *Call) endSets() {
	if !c.sets.Empty() {
		registered.flush(c)
	}
	c.sets.Reset(false)
}

// finish ends a batch that has run to its end.
func (c *Call) finish() int {
	c.endSets()
	if c.refused {
		return abi.GuestRefused
	}
	return c.pass.Finish()
}
