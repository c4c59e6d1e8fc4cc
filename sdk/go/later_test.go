package weir_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	weir "github.com/weir-run/weir/sdk/go"
	"github.com/weir-run/weir/sdk/go/weirtest"
)

// later does what its message says: "after 1s close text" delays a text to itself under a token, - for none, "cancel close" takes
// it back, and any other text goes out.
func later(c *weir.Call, text string) error {
	var delay, token string
	if _, err := fmt.Sscanf(text, "after %s %s %s", &delay, &token, &text); err == nil {
		d, err := time.ParseDuration(delay)
		if err != nil {
			return err
		}
		message := c.After(d)
		if token != "-" {
			message = message.Token(token)
		}
		message.SendString(c.Function(), c.Key(), text)
		return nil
	}
	if token, ok := strings.CutPrefix(text, "cancel "); ok {
		c.Cancel(token)
		return nil
	}
	c.Egress("out").PutString(c.Key(), text+" at "+c.Now().Sub(weirtest.Epoch).String())
	return nil
}

func TestADelayedMessageComesWhenItIsDueUnlessItIsTakenBack(t *testing.T) {
	h := weirtest.New(t)
	for _, text := range []string{
		"after 3s - c", "after 1500us - a", "after 2s x gone", "after 2s x b", "after 1s y gone", "cancel y", "cancel never",
		"after 3s - cancel", "after 1h - d", "after 2h z e",
	} {
		if out := h.Invoke("t/later", "ann", text); out.Err() != nil {
			t.Fatal(out.Err())
		}
	}
	h.Invoke("t/later", "bob", "cancel x") // a token of another address
	var came []string
	look := func(want string) {
		t.Helper()
		for _, r := range h.Egress("out")[len(came):] {
			came = append(came, r.String())
		}
		if got := strings.Join(came, ", "); got != want {
			t.Errorf("came %q, want %q", got, want)
		}
	}
	look("")
	h.Advance(2 * time.Second)
	look("a at 2ms, b at 2s")
	h.Advance(time.Minute)
	look("a at 2ms, b at 2s, c at 3s, cancel at 3s")
	h.SetTime(weirtest.Epoch) // a time before is no time at which anything is due
	h.SetTime(weirtest.Epoch.Add(time.Hour))
	look("a at 2ms, b at 2s, c at 3s, cancel at 3s, d at 1h0m0s")
	waiting := h.Delayed()
	if len(waiting) != 1 || waiting[0].Token != "z" || !waiting[0].Due.Equal(weirtest.Epoch.Add(2*time.Hour)) || waiting[0].String() != "e" {
		t.Errorf("waiting: %+v", waiting)
	}
}

func TestADelayOrTokenOutOfBoundsFailsTheInvocation(t *testing.T) {
	h := weirtest.New(t)
	for text, want := range map[string]string{
		"after 0s - a":                                "",
		"after -1s - a":                               "",
		"after 87600h - a":                            "",
		"after 87601h - a":                            "delay 87601h0m0s",
		"cancel ":                                     "a delayed message token must have 1 to 255 bytes",
		"after 1s long a":                             "",
		"cancel " + strings.Repeat("x", 255):          "",
		"cancel " + strings.Repeat("x", 256):          "a delayed message token",
		"after 1s " + strings.Repeat("x", 256) + " a": "a delayed message token",
	} {
		before := len(h.Delayed())
		err := h.Invoke("t/later", "ann", text).Err()
		if (err != nil) != (want != "") || err != nil && (!strings.Contains(err.Error(), want) || len(h.Delayed()) != before) {
			t.Errorf("%.20s: %v, want %q", text, err, want)
		}
	}
}
