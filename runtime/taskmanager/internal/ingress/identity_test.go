package ingress

import (
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/base/tags"
	"github.com/weir-run/weir/router"
	"github.com/weir-run/weir/runtime/internal/identity"
)

func TestAnOffsetAloneIdentifiesNoRecordOfALogWithoutAnID(t *testing.T) {
	id := func(spec *functions.Ingress, offset byte, time int64, entry string) identity.ID {
		m := functions.Message{Ext: functions.AppendExt(functions.AppendExt(nil, tags.Origin, make([]byte, 16)), tags.Coordinates, []byte{4: offset, 11: 0})}
		headers := []router.Header{{Key: redisIDHeader, Value: []byte("a field")}, {Key: redisIDHeader, Value: []byte(entry)}}
		m.Ext = identifyUnnamed(spec, "in", &router.Record{Time: time, Headers: headers}, &m)
		return identity.Of(&m)
	}
	kafka, redis := &functions.Ingress{}, &functions.Ingress{Redis: &functions.RedisSource{}}
	if first := id(kafka, 0, 5, "a"); first != id(kafka, 0, 5, "b") || first == id(kafka, 0, 6, "a") || first == id(kafka, 1, 5, "a") {
		t.Error("a Kafka record is not identified by its offset and time")
	}
	if first := id(redis, 0, 5, "5-0"); first != id(redis, 1, 5, "5-0") || first == id(redis, 0, 5, "5-1") {
		t.Error("a Redis entry is not identified by its ID")
	}
}
