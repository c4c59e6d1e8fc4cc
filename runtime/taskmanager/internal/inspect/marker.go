package inspect

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/internal/stored/history"
	"github.com/weir-run/weir/statestore"
)

// markEdit notes an edit in the history of m's key, if its function has history.
func (s *Server) markEdit(m *functions.Message) error {
	p := s.scope.Plan
	h := p.Functions[m.Target].HistoryOf(m.Key)
	if h == nil {
		return nil
	}
	ring := history.Ring{Group: s.scope.GroupOf(m.Key), Function: m.Target, Owner: m.Key}
	read := []statestore.Entry{ring.HeadKey()}
	if err := s.state.Read(s.scope.Now, read); err != nil {
		return err
	}
	var head []byte
	if read[0].Present {
		head = read[0].Value
	}
	s.Gauge.Update()
	marker := history.Marker{Outcome: history.Edited, Time: time.Now(), Version: uint64(p.Version), Period: h.Period, Limit: h.HistoryLimit, Fits: s.Gauge.RecordsHistory()}
	writes, err := marker.Writes(&ring, head)
	if err != nil {
		return err
	}
	return s.state.Write(writes)
}
