package kafkaio

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weir-run/weir/router/kafkaio/internal/admin"
	"github.com/weir-run/weir/router/kafkaio/internal/kconn"
)

const (
	// markerTopic, after the prefix, names the topic that holds the number of the last published
	// outbox of every lane.
	markerTopic = "weir-markers"
	// markerPartitions is the most partitions that lanes use, even if the topic has more.
	markerPartitions = 16
	// embeddedMarkerBytes bounds a partition on the embedded broker to about 800,000 epochs.
	embeddedMarkerBytes = "268435456"
)

func (e *Egress) markerTopic() string { return e.cfg.Prefix + markerTopic }

// ensureMarkers waits for the marker topic and creates it if it is missing. If the topic existed
// before, a denied creation is retried, because the topic may only appear to be missing.
func (e *Egress) ensureMarkers(ctx context.Context, before bool) error {
	name := e.markerTopic()
	e.want(name)
	for n, looks := 1, 0; ; n++ {
		err := e.look(ctx)
		if known := e.known(name); err == nil && known != nil && known.missing == 0 {
			return nil
		}
		if err == nil && e.unsure(name) == nil {
			// A starting broker may not list the topic yet.
			if err = e.createMarkers(ctx); before && kconn.IsAuth(err) && looks < unknownTries {
				looks, err = looks+1, nil
			}
		}
		if err == nil {
			err = kerr.UnknownTopicOrPartition // its metadata propagates within milliseconds
		}
		if err := kconn.Retry(ctx, n, err); err != nil {
			return fmt.Errorf("prepare topic %s: %w", name, err)
		}
	}
}

// createMarkers creates the marker topic. On the embedded broker it uses size-based retention,
// because that broker's compaction lets an uncommitted record replace a committed one.
//
// delete.retention.ms keeps its default: a replica that is offline for longer can miss the control
// batch that aborts a marker.
func (e *Egress) createMarkers(ctx context.Context) error {
	if e.cfg.Embedded {
		return admin.CreateTopic(ctx, e.adm, e.markerTopic(), markerPartitions, map[string]string{
			"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": embeddedMarkerBytes, "segment.bytes": admin.SegmentBytes,
		})
	}
	return admin.CreateDurable(ctx, e.adm, admin.TopicSpec{
		Name: e.markerTopic(), Partitions: markerPartitions, InSync: admin.AvailableInSync,
		Required:  map[string]string{"cleanup.policy": "compact"},
		Preferred: map[string]string{"min.cleanable.dirty.ratio": "0.1", "segment.bytes": admin.SegmentBytes, admin.SettingUnclean: "false"},
	})
}

// examineMarkers warns once about each setting with which the marker topic can lose markers or
// block output.
func (e *Egress) examineMarkers(configs map[string]string, replicas int) {
	if e.cfg.Embedded {
		return
	}
	weak := func(setting, value, want string) {
		if value != "" && value != want {
			e.warnOnce(setting, "markers may be lost or unavailable if a broker fails; change this topic setting",
				"topic", e.markerTopic(), "setting", setting, "value", value, "want", want)
		}
	}
	weak("cleanup.policy", configs["cleanup.policy"], "compact") // an idle lane has an old marker
	if want := e.possibleReplicas(); replicas < want {
		weak("replicas", strconv.Itoa(replicas), strconv.Itoa(want))
		return // raising min.insync.replicas first would block writes
	}
	if replicas < 2 { // no setting helps a single broker
		return
	}
	weak(admin.SettingUnclean, configs[admin.SettingUnclean], "false")
	if inSync, _ := strconv.Atoi(configs[admin.SettingInSync]); inSync < admin.AvailableInSync(replicas) {
		weak(admin.SettingInSync, configs[admin.SettingInSync], strconv.Itoa(admin.AvailableInSync(replicas)))
	}
}

// possibleReplicas returns the replication factor that Weir would give a new topic.
func (e *Egress) possibleReplicas() int {
	return min(admin.DurableReplicas, len(e.cl.DiscoveredBrokers()))
}
