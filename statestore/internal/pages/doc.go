// Package pages maps memory for state, which the garbage collector neither scans nor counts.
//
// It hides the system calls. Under the race detector, which sees only the Go heap, it uses that
// instead. The caller owns the memory and its contents, and must return it whole.
package pages
