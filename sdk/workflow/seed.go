package workflow

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/weir-run/weir/sdk/abi"
)

// SeedBytes is the size of a run's ID and its random seed.
const SeedBytes = 8 + 16

// seedSetting keeps a copy of the run's seed in its head, because the start event can be large.
const seedSetting = ":seed"

// SeedOf returns the [Machine.Seed] for the run that a call or send starts. Call it in [Host.Apply].
//
// If a restore makes the run repeat the step, the child gets the same ID, and so the same idempotency
// keys and random numbers. A child with another input gets others. The run's doubts follow the seed.
func (m *Machine) SeedOf(c *abi.Record) []byte {
	r := &m.Run
	i := slices.IndexFunc(r.Settings, func(s abi.Record) bool { return string(s.Name) == seedSetting })
	if i < 0 {
		first, err := ParseEntry(m.Host.Get(ID{Journal, 0}))
		if err != nil {
			return nil // the child gets a random seed, and the next replay reports the entry
		}
		i = len(r.Settings)
		r.Settings = append(r.Settings, abi.Record{Kind: abi.RecordSetting, Name: []byte(seedSetting), Value: hex.AppendEncode(nil, first.Event.Key)})
	}
	return r.doubtsForChild().encode(r.originOf(c.Step, r.position).seed(r.Settings[i].Value, hash(c)))
}

// seed derives an ID and a random seed, which do not reveal the secret. It must not change, because a
// restore point can be older than the release.
func (o origin) seed(secret []byte, command uint64) []byte {
	le := binary.LittleEndian
	run, step := o.placed()
	sum := sha256.Sum256(le.AppendUint64(le.AppendUint32(le.AppendUint64(slices.Clone(secret), run), step), command))
	return sum[:SeedBytes]
}
