package adapters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/jobmanager"
)

const (
	// lettersLimit bounds the reading of dead-letter topics for one request.
	lettersLimit = 30 * time.Second
	// lettersBytes bounds the dead letters that one request has in memory: a list of them, whose values are base64, is within the client limit.
	lettersBytes = 40 << 20
	// lettersApart is how far letters of one partition may be from each other to be read together, with what is between them.
	lettersApart = 256
)

// Letters reads dead letters of a job.
func (a *Set) Letters(ctx context.Context, job *functions.Job, which jobmanager.Selection) ([]jobmanager.Letter, error) {
	ctx, cancel := context.WithTimeout(ctx, lettersLimit)
	defer cancel()
	found := newestLetters{limit: which.Newest, maxBytes: lettersBytes}
	if which.Bare {
		found.maxBytes = math.MaxInt / 2
	}
	places := letterTopics(job)
	if sources := max(len(places), 1); len(which.IDs) > 0 {
		found.limit = len(which.IDs) * sources // clusters do not know of each other's ids
		if !which.Bare {
			found.maxBytes *= sources
		}
	}
	for _, in := range places {
		if err := a.lettersIn(ctx, job, in, &which, &found); err != nil {
			return nil, err
		}
	}
	return found.inOrder(), nil
}

func (a *Set) lettersIn(ctx context.Context, job *functions.Job, in *letterPlace, which *jobmanager.Selection, found *newestLetters) error {
	client, err := kafkaio.OpenJobClient(a.env(), in.cluster)
	if err != nil {
		return err
	}
	defer client.Close()
	decoder := a.letterDecoder(job)
	take := func(r *kafkaio.ConsumedRecord) bool {
		l := letterOf(r)
		if l.Job != job.Name || which.Keep != nil && !which.Keep(&l.Letter) {
			return l.Time.Before(which.Since) // counting these ends the search
		}
		if decoder.resolve(ctx, &l); which.Bare {
			l.Strip()
		}
		found.add(l)
		return true
	}
	for topic := range in.topics {
		if there, _, err := client.Exists(ctx, topic); err == nil && !there {
			continue
		}
		if len(which.IDs) > 0 {
			err = lettersAt(ctx, client, topic, offsetsIn(topic, which.IDs), take)
		} else {
			err = client.Latest(ctx, topic, found.limit, found.maxBytes, take)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// letterID is topic[partition]@offset.
var letterID = regexp.MustCompile(`^(.+)\[(\d+)\]@(\d+)$`)

// offsetsIn are the offsets of those ids that are of one topic, in order, by partition. What is no id is of none.
func offsetsIn(topic string, ids []string) map[int32][]int64 {
	offsets := map[int32][]int64{}
	for _, id := range ids {
		parts := letterID.FindStringSubmatch(id)
		if parts == nil || parts[1] != topic {
			continue
		}
		partition, err := strconv.ParseInt(parts[2], 10, 32)
		if err != nil {
			continue
		}
		if offset, err := strconv.ParseInt(parts[3], 10, 64); err == nil {
			offsets[int32(partition)] = append(offsets[int32(partition)], offset)
		}
	}
	for _, of := range offsets {
		slices.Sort(of)
	}
	return offsets
}

// lettersAt visits the records at these offsets, as far as they are there.
func lettersAt(ctx context.Context, client *kafkaio.Client, topic string, offsets map[int32][]int64, take func(*kafkaio.ConsumedRecord) bool) error {
	done := errors.New("all are read")
	for partition, rest := range offsets {
		for len(rest) > 0 {
			n := 1
			for n < len(rest) && rest[n]-rest[n-1] <= lettersApart {
				n++
			}
			wanted := rest[:n]
			rest = rest[n:]
			err := client.Consume(ctx, kafkaio.Consumption{Topic: topic, Partition: partition, Offset: wanted[0]}, func(r *kafkaio.ConsumedRecord) error {
				if _, is := slices.BinarySearch(wanted, r.Offset); is {
					take(r)
				}
				if r.Offset >= wanted[n-1] {
					return done
				}
				return nil
			})
			if errors.Is(err, kafkaio.ErrNoPartition) {
				break
			}
			if err != nil && !errors.Is(err, done) {
				return err
			}
		}
	}
	return nil
}

// newestLetters keeps the newest of the letters that it is given: limit of them, or fewer that have maxBytes. Until they are taken it may
// have twice as many.
type newestLetters struct {
	limit, maxBytes int
	letters         []jobLetter
	bytes           int
}

func (n *newestLetters) add(l jobLetter) {
	n.letters = append(n.letters, l)
	n.bytes += l.size()
	if len(n.letters) > 2*n.limit || n.bytes > 2*n.maxBytes {
		n.trim()
	}
}

// trim sorts the letters, and drops the oldest of those that are too many, and those that are there twice: a cluster may have several addresses.
func (n *newestLetters) trim() {
	slices.SortFunc(n.letters, func(x, y jobLetter) int {
		return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.topic, y.topic), cmp.Compare(x.partition, y.partition), cmp.Compare(x.offset, y.offset))
	})
	n.letters = slices.CompactFunc(n.letters, func(x, y jobLetter) bool {
		twice := x.ID == y.ID && x.Time.Equal(y.Time) && x.Function == y.Function && x.Key == y.Key
		if twice {
			n.bytes -= y.size()
		}
		return twice
	})
	drop := 0
	for len(n.letters)-drop > n.limit || n.bytes > n.maxBytes {
		n.bytes -= n.letters[drop].size()
		drop++
	}
	n.letters = slices.Delete(n.letters, 0, drop)
}

// inOrder returns the letters, the newest last.
func (n *newestLetters) inOrder() []jobmanager.Letter {
	n.trim()
	all := make([]jobmanager.Letter, 0, len(n.letters))
	for _, l := range n.letters {
		all = append(all, l.perTarget()...)
	}
	return all
}

// letterPlace is the dead-letter topics of a job in one cluster.
type letterPlace struct {
	cluster functions.Cluster
	topics  map[string]bool
}

// letterTopics are the dead-letter topics of a job, by broker address: functions' letters go to the first cluster that the
// job writes to or reads from, those of records to the cluster they came from.
func letterTopics(job *functions.Job) map[string]*letterPlace {
	places := map[string]*letterPlace{}
	add := func(c functions.Cluster, topic string) {
		if places[c.Address] == nil {
			places[c.Address] = &letterPlace{cluster: c, topics: map[string]bool{}}
		}
		places[c.Address].topics[topic] = true
	}
	cluster, usesKafka := job.DeadLetterCluster()
	if !usesKafka {
		return nil
	}
	for i := range job.Modules {
		add(cluster, job.Modules[i].DeadLetter)
	}
	for i := range job.Ingresses {
		add(job.Ingresses[i].Cluster, job.Ingresses[i].Invalid.DeadLetter)
	}
	return places
}

type jobLetter struct {
	jobmanager.Letter
	topic     string
	partition int32
	offset    int64
	targets   []functions.TypeName // see letterDecoder
	handlers  map[string]string    // by target
}

func (l *jobLetter) size() int { return len(l.Value) + len(l.Ext) + len(l.Key) + len(l.Cause) }

func letterOf(r *kafkaio.ConsumedRecord) jobLetter {
	id := fmt.Sprintf("%s[%d]@%d", r.Topic, r.Partition, r.Offset)
	l := jobmanager.ParseLetter(id, router.Record{Key: r.Key, Value: r.Value, Headers: r.Headers, Time: r.Time.UnixMilli()})
	return jobLetter{Letter: l, topic: r.Topic, partition: r.Partition, offset: r.Offset}
}
