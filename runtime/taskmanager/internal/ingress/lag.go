package ingress

import "time"

// Lag returns the number of unread records in all sources. Any goroutine may call it.
func (rd *Reader) Lag() (records int64) {
	for i := range rd.Sources {
		n, _ := rd.Sources[i].gauge.Read(time.Now())
		records += n
	}
	return records
}
