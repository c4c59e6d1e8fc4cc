package work

import (
	"fmt"
	"iter"
	"reflect"
	"runtime"
	"slices"
	"sync"
)

func init() { All["runtime"] = suspended }

// suspended resumes functions in every way that the runtime has, while stacks grow and shrink.
func suspended() string {
	results := make([]string, 4)
	var group sync.WaitGroup
	for g := range results {
		group.Go(func() {
			defer func() { results[g] += " exited" }()
			var seen []any
			for fault := range 5 {
				seen = append(seen, recovered(fault), deferredInLoop(fault))
			}
			next, stop := iter.Pull(slices.Values([]int{1, 2, 3}))
			defer stop()
			for v, ok := next(); ok; v, ok = next() {
				seen = append(seen, tangled(v+g), deep(200*v, new(int)), largeFrame(v))
			}
			echo := reflect.MakeFunc(reflect.TypeOf(tangled), reflect.ValueOf(tangled).Call)
			results[g] = fmt.Sprint(seen, echo.Interface().(func(int) int)(g))
			runtime.Goexit()
		})
	}
	group.Wait()
	return fmt.Sprint(results)
}

// recovered has an open-coded defer, and reports the panic with the lines of its stack.
func recovered(fault int) (report string) {
	defer func() {
		report = fmt.Sprint(recover())
		for skip := range 8 {
			if pc, _, line, ok := runtime.Caller(skip); ok && runtime.FuncForPC(pc).Name()[0] != 'r' && fault > 0 {
				report += fmt.Sprint(" ", line)
				if skip > 0 {
					break
				}
			}
		}
	}()
	return fmt.Sprint(fail(fault, nil, nil))
}

func deferredInLoop(fault int) (n int) {
	for range 3 {
		defer func() {
			if n *= 2; recover() != nil {
				n++
			}
		}()
	}
	return fail(fault, nil, nil)
}

//go:noinline
func fail(fault int, p *int, s []int) int {
	switch fault {
	case 1:
		return *p
	case 2:
		return s[fault]
	case 3:
		return fault / len(s)
	case 4:
		panic("on purpose")
	}
	return 7
}

// tangled has a loop with two entries, and is suspended in nested loops.
func tangled(n int) (sum int) {
	for i := range 3 {
		left := n + i
		if left%2 == 0 {
			goto second
		}
	first:
		sum = sum*3 + left
		runtime.Gosched()
	second:
		for j := range left {
			if sum += j; j%2 == 1 {
				runtime.Gosched()
			}
		}
		if left--; left > 0 {
			goto first
		}
	}
	return sum
}

// deep holds pointers into its stack while it grows, and while the collector shrinks it.
func deep(n int, outer *int) int {
	local := [5]int{n, 1, 2, 3, 4}
	if n > 0 {
		local[1] = deep(n-1, &local[n%3+2])
	}
	if n == 390 {
		runtime.GC()
	}
	*outer += local[0]
	return local[1] + local[2]*2 + local[3]*3 + local[4]*4
}

//go:noinline
func largeFrame(n int) int {
	var large [100 << 10]byte
	large[n] = byte(n)
	runtime.Gosched()
	return int(large[n] + large[n+1])
}
