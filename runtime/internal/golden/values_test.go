package golden

import (
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type profile struct {
	Name  string
	Seen  time.Time
	Photo []byte
	Score map[int64]float64
}

var (
	number   = weir.Int64("number")
	text     = weir.String("text")
	document = weir.JSON[profile]("document")
	entries  = weir.Map[int64, int64]("entries")
)

func TestSDKValues(t *testing.T) {
	stored := readJSON[map[string][]byte](first + "values.json")
	same(t, must(number.Parse(stored["int64"])), -2)
	same(t, must(text.Parse(stored["string"])), "grüß")
	same(t, must(document.Parse(stored["json"])), profile{"<ann>", time.Unix(1, 5).UTC(), []byte{0xff}, map[int64]float64{-1: 0.5}})
	key, value := entries.ParseEntry(stored["map key"], stored["int64"])
	same(t, []int64{key, value}, []int64{-300, -2})
}
