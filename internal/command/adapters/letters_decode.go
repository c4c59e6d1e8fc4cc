package adapters

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/format"
	"github.com/weir-run/weir/router/webhook"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/taskmanager"
	"github.com/weir-run/weir/sdk/abi"
)

// letterDecoder runs the dead letters of invalid records through a job's current formats and
// expressions. A letter that now decodes gets functions and a key, so it can be redriven.
type letterDecoder struct {
	set      *Set
	sources  []functions.Ingress // including the webhooks
	decoders map[*functions.IngressTopic]*format.Decoder
	outage   error // an unavailable registry is not asked again for each letter
}

// DecodeLetters does for stored dead letters what Letters does for those in topics.
func (a *Set) DecodeLetters(ctx context.Context, job *functions.Job, letters []jobmanager.Letter, bare bool) (decoded []jobmanager.Letter) {
	ctx, cancel := context.WithTimeout(ctx, lettersLimit)
	defer cancel()
	d := a.letterDecoder(job)
	for i := range letters {
		l := jobLetter{Letter: letters[i]}
		if d.resolve(ctx, &l); bare {
			l.Strip()
		}
		decoded = append(decoded, l.perTarget()...)
	}
	return decoded
}

// resolve decodes the record of l, if it has one.
func (d *letterDecoder) resolve(ctx context.Context, l *jobLetter) {
	if l.Record == nil {
		return
	}
	name := l.Source[:max(strings.LastIndexByte(l.Source, '['), 0)]
	in, topic := d.origin(l.Ingress, name)
	if topic == nil {
		l.Cause += " (now: the job no longer reads this source)"
		return
	}
	if oversized(l.Record, in) {
		return
	}
	decoded, err := d.decode(ctx, in, topic, name, *l.Record)
	switch {
	case err != nil:
		if !strings.HasPrefix(err.Error(), l.Cause) {
			l.Cause += " (now: " + err.Error() + ")"
		}
		return
	case decoded == nil:
		l.Cause, l.Filtered = l.Cause+" (now: the filter drops the record)", true
		return
	case decoded.Value == nil && in.Invalid.Tombstone != functions.InvalidDeliver:
		return
	}
	l.Key, l.Value, l.targets, l.handlers = string(decoded.Key), bytes.Clone(decoded.Value), topic.Targets, topic.Handlers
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

// oversized reports whether a record exceeds the size limit of an ingress.
func oversized(r *router.Record, in *functions.Ingress) bool {
	size := len(r.Key) + len(r.Value)
	for i := 0; i < len(r.Headers) && in.Kafka(); i++ {
		size += len(r.Headers[i].Key) + len(r.Headers[i].Value)
	}
	return in.Invalid.MaxBytes > 0 && size > in.Invalid.MaxBytes
}

// origin returns the entry that reads a topic, or nil. A name takes precedence over a pattern.
func (d *letterDecoder) origin(id, topic string) (*functions.Ingress, *functions.IngressTopic) {
	i := slices.IndexFunc(d.sources, func(in functions.Ingress) bool { return in.ID == id })
	if i < 0 {
		return nil, nil
	}
	in := &d.sources[i]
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

func (d *letterDecoder) decode(ctx context.Context, in *functions.Ingress, topic *functions.IngressTopic, name string, r router.Record) (*router.Record, error) {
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
	decoded, err := d.decoders[topic].DecodeFrom(ctx, name, r)
	if errors.Is(err, format.ErrUnavailable) {
		d.outage = err
	}
	return decoded, err
}

// perTarget returns one letter for each function of a resolved record, or else the letter itself.
func (l *jobLetter) perTarget() []jobmanager.Letter {
	letters := slices.Repeat([]jobmanager.Letter{l.Letter}, max(len(l.targets), 1))
	for i, target := range l.targets {
		letters[i].Function = target.String()
		if handler := l.handlers[target.String()]; handler != "" {
			letters[i].Ext = abi.AppendForHandler(nil, l.Ext, handler)
		}
	}
	return letters
}

func (a *Set) letterDecoder(job *functions.Job) *letterDecoder {
	sources := slices.Clone(job.Ingresses)
	for i := range job.Webhooks {
		sources = append(sources, webhook.AsIngress(&job.Webhooks[i]))
	}
	return &letterDecoder{set: a, sources: sources, decoders: map[*functions.IngressTopic]*format.Decoder{}}
}
