package devbroker

import (
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzFrameHeads(f *testing.F) {
	f.Add([]byte{0, 0, 0, 10, 0, 18, 0, 3})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, head []byte) {
		if len(head) < frameHead {
			return
		}
		size, err := checkFrame(head)
		if err == nil && (size < smallestFrame || size > maxFrameBytes || kmsg.RequestForKey(int16(binary.BigEndian.Uint16(head[4:]))) == nil) {
			t.Errorf("frame of %d bytes with head %x is let through", size, head)
		}
	})
}
