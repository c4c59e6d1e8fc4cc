//go:build !wasip1 || tinygo || purego || go1.28

package coroutine

import "runtime"

// goroutine returns the number at the start of a stack trace: "goroutine 7 [running]".
func goroutine() (id uintptr) {
	var trace [32]byte
	runtime.Stack(trace[:], false)
	for _, digit := range trace[len("goroutine "):] {
		if digit < '0' || digit > '9' {
			break
		}
		id = id*10 + uintptr(digit-'0')
	}
	return id
}
