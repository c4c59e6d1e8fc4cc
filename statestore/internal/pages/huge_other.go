//go:build !linux && !race

package pages

// hugePages is a wish that only Linux knows.
func hugePages([]byte) {}
