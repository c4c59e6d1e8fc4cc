package checkpoint_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestACopyOfASavepointCountsWholeOrNotAtAll(t *testing.T) {
	from, s := saved(t)
	for cut := 0; ; cut++ { // the step at which the storage fails and loses power
		to, steps := &checkpoint.MemoryStorage{}, 0
		to.Fail = func(string, string) error {
			if steps++; steps == cut+1 {
				return errors.New("cut short")
			}
			return nil
		}
		_, err := checkpoint.CopySavepoint(t.Context(), from, to, "s")
		whole := steps <= cut
		if whole != (err == nil) {
			t.Fatalf("cut at step %d of %d: %v", cut, steps, err)
		}
		to.Fail = nil
		to.Crash()
		if _, err := checkpoint.ReadSavepoint(t.Context(), to, "s"); err != nil {
			if _, err := checkpoint.CopySavepoint(t.Context(), from, to, "s"); err != nil || whole {
				t.Fatalf("cut at step %d, and copied again: %v", cut, err)
			}
		}
		got, err := checkpoint.ReadSavepoint(t.Context(), to, "s")
		if err != nil || !reflect.DeepEqual(got, s) || got.Verify(t.Context(), to) != nil {
			t.Fatalf("cut at step %d: %+v, %v", cut, got, err)
		}
		if whole {
			return
		}
	}
}

func TestASavepointIsNotCopiedOverAnotherOrWhenItIsDamaged(t *testing.T) {
	from, s := saved(t)
	to, _ := saved(t)
	before, _ := to.List(t.Context(), "") // cannot fail
	if _, err := checkpoint.CopySavepoint(t.Context(), from, to, "s"); !errors.Is(err, checkpoint.ErrExists) {
		t.Errorf("over another: %v", err)
	}
	if after, _ := to.List(t.Context(), ""); !reflect.DeepEqual(after, before) {
		t.Errorf("%q, and before %q", after, before)
	}

	to = &checkpoint.MemoryStorage{}
	base := s.Directory() + s.Base.Name
	from.Flip(base, 3)
	if _, err := checkpoint.CopySavepoint(t.Context(), from, to, "s"); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("damaged: %v", err)
	}
	if left, _ := to.List(t.Context(), ""); len(left) > 0 {
		t.Errorf("%q is left of a damaged one", left)
	}

	copyFile(t, from, base, to, base)
	from.Flip(base, 3)
	if _, err := checkpoint.CopySavepoint(t.Context(), from, to, "s"); !errors.Is(err, checkpoint.ErrDamaged) {
		t.Errorf("damaged where it is to be: %v", err)
	}
	if _, err := checkpoint.ReadSavepoint(t.Context(), to, "s"); !errors.Is(err, checkpoint.ErrNotExist) {
		t.Errorf("a damaged copy counts: %v", err)
	}
}

func TestACopyThatFindsItsNameTakenAtItsEndLeavesTheOtherAsItIs(t *testing.T) {
	from, _ := saved(t)
	other, _ := saved(t)
	for what, first := range map[string]*checkpoint.MemoryStorage{"another savepoint": other, "another copy": from} {
		to, overtaken := &checkpoint.MemoryStorage{}, false
		to.Fail = func(step, name string) (err error) {
			if step == "create" && name == "savepoints/s/savepoint" && !overtaken {
				overtaken = true
				_, err = checkpoint.CopySavepoint(t.Context(), first, to, "s")
			}
			return err
		}
		if _, err := checkpoint.CopySavepoint(t.Context(), from, to, "s"); !errors.Is(err, checkpoint.ErrExists) {
			t.Errorf("%s: %v", what, err)
		}
		want, _ := first.List(t.Context(), "savepoints/")                          // cannot fail
		if got, _ := to.List(t.Context(), ""); !reflect.DeepEqual(got, want[1:]) { // a copy has no file "begun"
			t.Errorf("%s: %q, want %q", what, got, want[1:])
		}
	}
}
