package adapters

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
)

// letterDecoder runs the dead letters of invalid records through a job's current formats and
// expressions. A letter that now decodes gets functions and a key, so it can be redriven.
type letterDecoder struct {
	set      *Set
	job      *functions.Job
	decoders map[*functions.IngressTopic]*format.Decoder
	outage   error // an unavailable registry is not asked again for each letter
}

// resolve updates l, which was read from r.
func (d *letterDecoder) resolve(ctx context.Context, l *jobLetter, r *kafkaio.ConsumedRecord) {
	if l.Function != "" || l.job != d.job.Name {
		return
	}
	record, id := originalRecord(r)
	in, topic := d.origin(id, l.Source[:max(strings.LastIndexByte(l.Source, '['), 0)])
	if topic == nil || record.Value == nil && in.Invalid.Tombstone != functions.InvalidDeliver {
		return
	}
	decoded, err := d.decode(ctx, in, topic, record)
	if err != nil {
		if !strings.HasPrefix(err.Error(), l.Cause) {
			l.Cause += " (now: " + err.Error() + ")"
		}
		return
	}
	l.Key, l.Value, l.targets = string(decoded.Key), bytes.Clone(decoded.Value), topic.Targets
	if len(topic.Steps) > 0 {
		l.Key, l.targets = cmp.Or(l.Key, functions.KeylessAddress), topic.Steps[:1]
	}
	l.Ext = taskmanager.AppendLetterSource(nil, l.Source, decoded.Value)
	l.Ext = functions.AppendExt(l.Ext, functions.TagTimestamp, binary.LittleEndian.AppendUint64(nil, uint64(decoded.Time)))
	if topic.ValueType != "" {
		l.Ext = functions.AppendExt(l.Ext, functions.TagType, []byte(topic.ValueType))
	}
	for _, h := range decoded.Headers {
		l.Ext = functions.AppendHeader(l.Ext, []byte(h.Key), h.Value)
	}
	l.Bytes = l.size()
}

// originalRecord returns the record in a dead letter, and the ID of its ingress if it has one.
// Weir's headers follow the record's own, starting with the ingress, the timestamp and the cause.
func originalRecord(r *kafkaio.ConsumedRecord) (record router.Record, ingress string) {
	cause := len(r.Headers) - 1
	for cause >= 0 && r.Headers[cause].Key != taskmanager.LetterCause {
		cause--
	}
	if cause < 2 || r.Headers[cause-2].Key != router.LetterIngress {
		return record, ""
	}
	record.Key, record.Value, record.Headers = r.Key, r.Value, r.Headers[:cause-2]
	record.Time, _ = strconv.ParseInt(string(r.Headers[cause-1].Value), 10, 64) // written by Weir
	return record, string(r.Headers[cause-2].Value)
}

// origin returns the entry that reads a topic, or nil. A name takes precedence over a pattern.
func (d *letterDecoder) origin(id, topic string) (*functions.Ingress, *functions.IngressTopic) {
	i := slices.IndexFunc(d.job.Ingresses, func(in functions.Ingress) bool { return in.ID == id })
	if i < 0 {
		return nil, nil
	}
	in := &d.job.Ingresses[i]
	if i = slices.IndexFunc(in.Topics, func(t functions.IngressTopic) bool { return t.Topic == topic }); i < 0 {
		i = slices.IndexFunc(in.Topics, func(t functions.IngressTopic) bool {
			matches, _ := regexp.MatchString("^(?:"+t.Pattern+")$", topic) // validated with the job
			return matches
		})
	}
	if i < 0 {
		return nil, nil
	}
	return in, &in.Topics[i]
}

func (d *letterDecoder) decode(ctx context.Context, in *functions.Ingress, topic *functions.IngressTopic, r router.Record) (*router.Record, error) {
	if in.Registry != nil && d.outage != nil {
		return nil, d.outage
	}
	if d.decoders[topic] == nil {
		registry, err := d.set.registry(in.Registry)
		if err != nil {
			return nil, err
		}
		if d.decoders[topic], err = format.NewIngressDecoder(in, topic, registry); err != nil {
			return nil, err
		}
	}
	decoded, err := d.decoders[topic].Decode(ctx, r)
	if errors.Is(err, format.ErrUnavailable) {
		d.outage = err
	}
	if decoded == nil && err == nil {
		err = errors.New("the filter drops the record")
	}
	return decoded, err
}

// perTarget returns one letter for each function of a resolved record, or else the letter itself.
func (l *jobLetter) perTarget() []jobmanager.Letter {
	letters := slices.Repeat([]jobmanager.Letter{l.Letter}, max(len(l.targets), 1))
	for i, target := range l.targets {
		letters[i].Function = target.String()
	}
	return letters
}

func (a *Set) letterDecoder(job *functions.Job) *letterDecoder {
	return &letterDecoder{set: a, job: job, decoders: map[*functions.IngressTopic]*format.Decoder{}}
}
