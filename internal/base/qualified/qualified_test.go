package qualified

import "testing"

func TestSplitReversesJoin(t *testing.T) {
	for id, want := range map[string][2]string{
		"orders": {"orders", ""}, "orders@red": {"orders", "red"}, "orders@red~shadow": {"orders~shadow", "red"},
		"orders@": {"orders@", ""}, "@red": {"@red", ""}, "a@b@c": {"a@b@c", ""}, "a~b@c": {"a~b@c", ""},
	} {
		if name, namespace := Split(id); [2]string{name, namespace} != want || Join(name, namespace) != id {
			t.Errorf("Split(%q) = %q, %q; want %q", id, name, namespace, want)
		}
	}
}
