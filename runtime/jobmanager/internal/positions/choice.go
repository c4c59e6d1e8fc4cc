package positions

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/jobmanager/internal/snapshots"
)

const (
	earliest = "earliest"
	latest   = "latest"
	group    = "group"
)

// Choice says where partitions continue. Exactly one of its fields is set.
type Choice struct {
	Named   string // earliest, latest or group
	Time    time.Time
	Offset  *int64           // of the only selected partition
	Offsets map[string]int64 // by offsetplan.Row.Name
}

// ParseChoice reads the syntax of offsetplan.OffsetChange.To.
func ParseChoice(text string) (Choice, error) {
	text = strings.TrimSpace(text)
	if text == earliest || text == latest || text == group {
		return Choice{Named: text}, nil
	}
	if offset, err := strconv.ParseUint(text, 10, 63); err == nil {
		return Choice{Offset: new(int64(offset))}, nil
	}
	if strings.Contains(text, "=") {
		return parseOffsets(text)
	}
	if at, ok := snapshots.ParseTime(text); ok && !at.IsZero() {
		return Choice{Time: at}, nil
	}
	return Choice{}, fmt.Errorf(`%q is not a position; use earliest, latest, group, a time such as "10m ago" or 2027-03-01T14:30:00Z, or offsets such as orders/0=17,orders/1=20`, text)
}

func parseOffsets(text string) (Choice, error) {
	offsets := map[string]int64{}
	for item := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(item), "=")
		topic, number, _ := strings.Cut(name, "/")
		partition, badPartition := strconv.ParseUint(number, 10, 31)
		offset, badOffset := strconv.ParseUint(value, 10, 63)
		if topic == "" || badPartition != nil || badOffset != nil {
			return Choice{}, fmt.Errorf("%q is not TOPIC/PARTITION=OFFSET, such as orders/0=17", item)
		}
		name = fmt.Sprintf("%s/%d", topic, partition)
		if _, twice := offsets[name]; twice {
			return Choice{}, fmt.Errorf("the offsets list %s twice", name)
		}
		offsets[name] = int64(offset)
	}
	return Choice{Offsets: offsets}, nil
}

// in returns the chosen offset of a log with a name.
func (c Choice) in(log *router.Log, name string) (int64, error) {
	offset, listed := c.Offsets[name]
	switch {
	case c.Named == earliest:
		offset = log.Start
	case c.Named == latest:
		offset = log.End
	case c.Named == group:
		if offset = log.Group; offset < 0 {
			return 0, errors.New("the consumer group has no offset for it, or its coordinator is unavailable; check consumerGroupId and the group's ACLs")
		}
	case !c.Time.IsZero():
		if offset = log.AtTime; offset < 0 {
			return 0, errors.New("the broker has no offset for that time")
		}
	case c.Offset != nil:
		offset = *c.Offset
	case !listed:
		return 0, errors.New("no offset is given for it")
	}
	if offset < log.Start || offset > log.End {
		return 0, fmt.Errorf("offset %d is outside the log; choose from %d to %d", offset, log.Start, log.End)
	}
	return offset, nil
}
