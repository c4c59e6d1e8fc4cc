// Package pages takes memory for state from the operating system: the garbage collector neither scans nor counts it.
//
// It hides the system calls, and that under the race detector, which sees no other memory, it is the Go heap. Who takes
// memory owns it, and returns it whole; what lies in it is the caller's matter.
package pages
