package kafkaio

import (
	"testing"
	"time"
)

func TestWideJobsSurveyLessOften(t *testing.T) {
	for size, want := range map[int]time.Duration{1: lookInterval, 300: lookInterval, 1000: time.Second} {
		if got := (rules{{topic: "in"}}).surveyInterval(size, size); got != want {
			t.Errorf("%d tasks and partitions: %v, want %v", size, got, want)
		}
	}
}
