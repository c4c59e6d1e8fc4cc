package deployplan

import (
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestAnOrderWithoutOptionsIsASetting(t *testing.T) {
	got := settingsOf(functions.FunctionSpec{EventTime: &functions.EventTimeSpec{Ordered: &functions.OrderSpec{}}})
	if order := got["eventTime.ordered"]; order != (value{text: "true"}) {
		t.Errorf("eventTime.ordered is %+v", order)
	}
}
