package delayed

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/weir-run/weir/functions"
)

func TestAWaitingMessageKeepsItsStoredForm(t *testing.T) {
	const key, value = "020001006b07", "0a00000000000000" + "00" + "06" + "15" + "1200000004000000" + "00" + "0500" + "73" + "010000000100000074" + "76"
	want := functions.Message{
		Target: 2, Sender: 5, Kind: functions.KindSend, Time: 10,
		Key: []byte("k"), SenderKey: []byte("s"), Value: []byte("v"), Ext: functions.AppendExt(nil, functions.TagType, []byte("t")),
	}
	var written, read Entry
	written.SetWaiting(&want, nil)
	written.Number = 7
	k, v := written.AppendKey(nil), written.AppendValue(nil)
	if hex.EncodeToString(k) != key || hex.EncodeToString(v) != value {
		t.Errorf("stored as %x = %x", k, v)
	}
	if err := read.Parse(k, v); err != nil {
		t.Fatal(err)
	}
	var got functions.Message
	read.Unwrap(&got)
	if !read.IsWaiting() || !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}
