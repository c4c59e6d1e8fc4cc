package wire

import (
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
)

func TestAlignmentAndAtMostOnceAreKeptOffOlderTaskManagers(t *testing.T) {
	older, current := &Peer{Level: 1}, &Peer{Level: 1, Features: SupportedFeatures()}
	for feature, job := range map[string]functions.Job{
		"aligned-checkpoints": {Checkpoints: functions.Checkpoints{AlignedTimeout: time.Second}},
		"at-most-once":        {Egresses: []functions.Egress{{Delivery: functions.AtMostOnce}}},
	} {
		deploy := &Deploy{Version: Version{Job: job}}
		if failed, ok := older.refuse(deploy).(*Failed); !ok || !strings.Contains(failed.Error, feature) || current.refuse(deploy) != nil {
			t.Errorf("%s: got %+v, want a refusal by the older release only", feature, failed)
		}
	}
}
