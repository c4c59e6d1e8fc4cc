package kafkaio

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/connector"
	"github.com/weir-run/weir/router/kafkaio/internal/admin"
)

// ListLogs returns the existing partitions that an ingress reads. at may be zero.
func ListLogs(ctx context.Context, env connector.Env, in *functions.Ingress, at time.Time) ([]router.Log, error) {
	rules, err := compileRules(in.Topics, slices.Concat([]string{markerTopic, in.Invalid.DeadLetter}, env.Kafka.OwnTopics))
	if err != nil {
		return nil, err
	}
	client, err := OpenJobClient(env, in.Cluster)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	logs, err := admin.ListLogs(ctx, client, admin.LogQuery{
		Ingress: in.ID, Names: rules.names(), Reads: func(topic string) bool { return rules.match(topic) >= 0 }, Group: in.Group, At: at,
	})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of ingress %s: %w", in.ID, err)
	}
	return logs, nil
}

// recreated returns the error for a topic whose ID has changed.
func (i *Ingress) recreated(topic string, id, was [16]byte) error {
	return fmt.Errorf("%w: topic %s has ID %s, but the checkpointed offset belongs to ID %s; to read the new topic, run %s",
		router.ErrTopicGone, topic, kadm.TopicID(id), kadm.TopicID(was), i.setOffsets(topic, "--to earliest"))
}

// setOffsets returns the command that shows the plan for new offsets in a topic.
func (i *Ingress) setOffsets(topic, flags string) string {
	id := i.cfg.Ingress.ID
	if !plainWord.MatchString(id) {
		id = "'" + strings.ReplaceAll(id, "'", `'\''`) + "'"
	}
	return fmt.Sprintf("weir offsets set %s --ingress %s --topic %s %s", cmp.Or(i.cfg.job, "JOB"), id, topic, flags)
}

// plainWord needs no quotes in a shell.
var plainWord = regexp.MustCompile(`^[\w./-]+$`)
