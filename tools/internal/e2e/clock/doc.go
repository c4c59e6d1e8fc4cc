// Package clock gives a process a wall clock that can be set wrong, and right again, while it runs.
//
// It hides how: the function of the vDSO that tells the time, which Go and C call, is replaced in the memory of the process before its
// first instruction, by one that adds some minutes to the time of day. Its invariant: monotonic time, and the clocks of all other
// processes, stay as they are. What the process starts itself has the clock of the machine. It belongs to the proof of clusters,
// and knows none.
package clock
