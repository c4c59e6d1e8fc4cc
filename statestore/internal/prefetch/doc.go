// Package prefetch makes the CPU fetch many addresses at once, so that their cache misses overlap.
//
// Callers gather addresses and prefetch them in one burst. In a virtual machine a prefetch waits
// for the page walk, so interleaving it with other work gains nothing. Unlike a load, it does not
// wait for the data, so more are in flight. With 10 million keys, that makes BenchmarkEngine of
// runtime/taskmanager 5% faster than gathered loads.
package prefetch
