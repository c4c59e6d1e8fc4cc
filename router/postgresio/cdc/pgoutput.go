package cdc

import (
	"encoding/binary"
	"errors"
)

// postgresEpochMicros is the start of the year 2000, from which the protocol counts time.
const postgresEpochMicros = 946_684_800_000_000

var errMalformed = errors.New("malformed replication message")

// rowChange is an Insert, Update or Delete message of pgoutput. pglogrepl decodes the other
// messages; for these it would allocate for each column.
type rowChange struct {
	relation  uint32
	old, new  row   // empty if the message has none
	oldIsKey  bool  // old has only the replica identity
	unchanged []int // columns of new that the log omits
}

// parse reads a message without its type. The rows refer to data.
func (c *rowChange) parse(data []byte) error {
	if len(data) < 4 {
		return errMalformed
	}
	*c = rowChange{relation: binary.BigEndian.Uint32(data), old: c.old[:0], new: c.new[:0], unchanged: c.unchanged[:0]}
	for data = data[4:]; len(data) > 0; {
		if len(data) < 3 {
			return errMalformed
		}
		into, columns := &c.new, binary.BigEndian.Uint16(data[1:])
		if data[0] != 'N' {
			into, c.oldIsKey = &c.old, data[0] == 'K'
		}
		data = data[3:]
		for range columns {
			var value []byte
			switch {
			case len(data) >= 5 && data[0] == 't' && int64(binary.BigEndian.Uint32(data[1:])) <= int64(len(data)-5):
				end := 5 + int(binary.BigEndian.Uint32(data[1:]))
				value, data = data[5:end], data[end:]
			case len(data) > 0 && data[0] == 'u' && into == &c.new:
				c.unchanged, data = append(c.unchanged, len(c.new)), data[1:]
			case len(data) > 0 && data[0] == 'n':
				data = data[1:]
			default:
				return errMalformed
			}
			*into = append(*into, value)
		}
	}
	return nil
}

// restore takes unchanged values from the old row, as far as that has them.
func (c *rowChange) restore() {
	missing := c.unchanged[:0]
	for _, i := range c.unchanged {
		if i < len(c.old) && c.old[i] != nil {
			c.new[i] = c.old[i]
		} else {
			missing = append(missing, i)
		}
	}
	c.unchanged = missing
}
