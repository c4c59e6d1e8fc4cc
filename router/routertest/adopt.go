package routertest

import "testing"

// adopted hands a lane on to the Egress of another attempt, which has it publish without Recover; whoever recovers it later finds all of it.
func (s Sink) adopted(t *testing.T) {
	name := s.Create(t)
	ctx, first := s.opened(t, name)
	l := s.lane(ctx, t, first, name, false, 0, nil)
	publish(ctx, t, l, 1, s.outbox(name, keyed(0, 20)...))
	ctx, second := s.opened(t, name)
	if !second.Adopt(l) {
		t.Fatal("the lane is not adopted")
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	l.Prepare(ctx, 2, s.outbox(name, keyed(20, 40)...))
	publish(ctx, t, l, 2, s.outbox(name, keyed(20, 40)...))
	publish(ctx, t, l, 3, s.outbox(name, keyed(40, 60)...))
	publish(ctx, t, s.lane(ctx, t, second, name, true, 3, l.Cookie()), 4, s.outbox(name, keyed(60, 80)...))
	wantValues(t, s.Read(t, name), 0, 80)
}
