package httpio

import (
	"testing"

	"github.com/weir-run/weir/internal/shared/share"
)

func TestStreamLimits(t *testing.T) {
	s := newStreams()
	s.shares, s.most = share.NewPool(maxUserSubscriptions+1, 0), maxUserSubscriptions+10
	fill := func(user subscriber) (admitted int) {
		for s.add(user) == nil {
			admitted++
		}
		return admitted
	}
	ann := subscriber{"red", "ann"}
	if user, other, rest := fill(ann), fill(subscriber{"red", "bob"}), fill(subscriber{namespace: "red"}); user != maxUserSubscriptions || other != 1 || rest != 0 {
		t.Fatalf("the users of one namespace got %d, %d and %d subscriptions", user, other, rest)
	}
	s.remove(ann)
	if problem := s.add(ann); problem != nil {
		t.Errorf("after one has ended: %v", problem)
	}
	if got := fill(subscriber{namespace: "blue"}); got != 9 {
		t.Errorf("another namespace got %d subscriptions, want the remaining 9", got)
	}
}
