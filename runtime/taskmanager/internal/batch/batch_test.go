package batch

import (
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestMessagesAreGroupedByAddressEvenIfHashesCollide(t *testing.T) {
	var b Batch
	address := func(i int) *functions.Message {
		return &functions.Message{Target: uint16(i % 2), Key: []byte{byte(i / 2 % 4)}}
	}
	for i := 0; !b.Full(); i++ {
		b.Add(address(i), 7)
	}
	if b.NumGroups != 8 || b.Len != MaxMessages || !b.Mixed() {
		t.Fatalf("%d messages in %d groups, want %d in 8", b.Len, b.NumGroups, MaxMessages)
	}
	for i := range MaxMessages {
		if got := b.Nth(&b.Groups[i%8], i/8); int(got) != i {
			t.Errorf("message %d of group %d is %d, want %d", i/8, i%8, got, i)
		}
	}
	if b.Reset(); b.Has(address(0), 7) {
		t.Error("an address survives Reset")
	}
}
