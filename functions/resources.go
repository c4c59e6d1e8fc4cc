package functions

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

const (
	// perCore is in how many parts a core is counted: sums of whole parts are exact, where ten times 0.1 is not 1.
	perCore = 1000
	// maxCores and maxResourceBytes are more than a machine has, and so little that the sum for all tasks of a job fits.
	maxCores         = 4096
	maxResourceBytes = 64 << 40
)

// Resources are cores and memory: those that a TaskManager offers, or that tasks need. They are counted where tasks are placed, and
// limit nothing that runs.
type Resources struct {
	Cores  float64 `json:"cores,omitempty" doc:"Number of CPU cores, in steps of 0.001."`
	Memory int64   `json:"memoryBytes,omitempty"`
}

// Plus is these and so many times others. With a negative number it takes them away, and leaves nothing below 0.
func (r Resources) Plus(times int, other Resources) Resources {
	return Resources{
		Cores:  float64(max(0, r.parts()+int64(times)*other.parts())) / perCore,
		Memory: max(0, r.Memory+int64(times)*other.Memory),
	}
}

// Share is what each of so many has when these are divided evenly, in whole MiB.
func (r Resources) Share(among int) Resources {
	return Resources{Cores: float64(r.parts()/int64(among)) / perCore, Memory: r.Memory / int64(among) >> 20 << 20}
}

// Fit is for how many tasks the cores are enough, and for how many the memory; math.MaxInt of what a task needs none of.
func (r Resources) Fit(task Resources) (byCores, byMemory int) {
	times := func(there, needed int64) int {
		if needed == 0 {
			return math.MaxInt
		}
		return int(there / needed)
	}
	return times(r.parts(), task.parts()), times(r.Memory, task.Memory)
}

// String names what there is some of: 0.5 cores and 2GiB.
func (r Resources) String() string {
	var some []string
	switch {
	case r.Cores == 1:
		some = append(some, "1 core")
	case r.Cores != 0:
		some = append(some, fmt.Sprintf("%g cores", r.Cores))
	}
	if r.Memory != 0 {
		some = append(some, FormatSize(r.Memory))
	}
	return strings.Join(some, " and ")
}

func (r Resources) parts() int64 { return int64(math.Round(r.Cores * perCore)) }

// CheckCores refuses a number that no machine has, or that is too small to be counted; 0 is none.
func CheckCores(cores float64) error {
	if cores == 0 || cores >= 1.0/perCore && cores <= maxCores {
		return nil
	}
	return fmt.Errorf("%g is not between %g and %d", cores, 1.0/perCore, maxCores)
}

// CheckMemory refuses bytes that no machine has, or so few that their unit was forgotten; 0 is none.
func CheckMemory(bytes int64) error {
	if bytes == 0 || bytes >= minMemory && bytes <= maxResourceBytes {
		return nil
	}
	return fmt.Errorf("%s is not between %s and %s", FormatSize(bytes), FormatSize(minMemory), FormatSize(maxResourceBytes))
}

// FormatSize writes what ParseSize reads, in the largest unit that leaves nothing over.
func FormatSize(bytes int64) string {
	for _, unit := range []string{"GiB", "GB", "MiB", "MB", "KiB", "kB"} {
		if size, _ := sizeUnit(unit); bytes%size == 0 {
			return strconv.FormatInt(bytes/size, 10) + unit
		}
	}
	return strconv.FormatInt(bytes, 10) + "B"
}
