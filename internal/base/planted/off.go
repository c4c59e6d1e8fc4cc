//go:build !planted

package planted

// Built says whether bugs can be planted in this build.
const Built = false

// Plant exists in this build so that linters can check its callers.
func Plant(Bug) { panic("planted: this build lacks the tag planted") }

// Is says whether the bug is planted: never in this build.
func Is(Bug) bool { return false }

// Limit is a limit of the platform: the normal one in this build.
func Limit(normal, _ int) int { return normal }
