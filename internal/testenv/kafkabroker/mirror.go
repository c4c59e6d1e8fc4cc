package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mirrorProperties suit single brokers, and shorten MirrorMaker's intervals from minutes to a second.
const mirrorProperties = `clusters=old,new
old.bootstrap.servers=%s
new.bootstrap.servers=%s
old->new.enabled=true
old.consumer.isolation.level=read_committed
sync.group.offsets.enabled=true
sync.group.offsets.interval.seconds=1
emit.checkpoints.interval.seconds=1
refresh.groups.interval.seconds=1
refresh.topics.interval.seconds=1
offset.flush.interval.ms=1000
emit.heartbeats.enabled=false
sync.topic.acls.enabled=false
replication.factor=1
heartbeats.topic.replication.factor=1
checkpoints.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
offset.storage.partitions=1
status.storage.replication.factor=1
status.storage.partitions=1
%s
`

// Mirror is a MirrorMaker 2 process, which copies topics and translates group offsets.
type Mirror struct {
	// Log is the file with its warnings.
	Log string
	jvm *Broker
}

// StartMirror starts to mirror a broker, whose alias is "old", to another. The settings are more
// lines of MirrorMaker's properties. It returns before the first record is copied.
func StartMirror(ctx context.Context, dir string, from, to *Broker, settings ...string) (*Mirror, error) {
	m := &Mirror{
		Log: filepath.Join(dir, "mirror.log"),
		jvm: &Broker{cfg: Config{Version: Version, Dir: dir, Cache: to.cfg.Cache, Heap: DefaultHeap}},
	}
	properties := filepath.Join(dir, "mm2.properties")
	err := errors.Join(
		m.jvm.fetchArtifacts(ctx, "mirrormaker", "connect-mirror", "connect-runtime"),
		os.WriteFile(properties, fmt.Appendf(nil, mirrorProperties, from.Address(), to.Address(), strings.Join(settings, "\n")), 0o600),
		os.WriteFile(filepath.Join(dir, "log4j2.properties"), []byte(logging), 0o600),
	)
	if err == nil {
		err = m.jvm.launch(m.Log, "org.apache.kafka.connect.mirror.MirrorMaker", properties, "--clusters", "new")
	}
	if err != nil {
		return nil, fmt.Errorf("start MirrorMaker in %s: %w", dir, err)
	}
	return m, nil
}

// Kill ends the process at once. It may be called again.
func (m *Mirror) Kill() error { return m.jvm.Kill() }
