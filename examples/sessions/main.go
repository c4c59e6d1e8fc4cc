// Command sessions makes sessions of page views: one ends when its visitor has seen no page for a while, or signs out.
//
//	topic views (visitor: page) --> web/session (visitor) --> topic sessions
//	                                   |  ^
//	                                   +--+ idle: a delayed message, which each view puts off
package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

const (
	// idle is after how long without a view a session is over: short, so that one can watch it. Half an hour is usual.
	idle = 20 * time.Second
	// signOut is the page that ends a session at once.
	signOut = "/sign-out"
)

// Session is what a visitor has seen in one go.
type Session struct {
	Began time.Time `json:"began"` // the time of the first view
	Ended time.Time `json:"ended"` // of the last
	Views int       `json:"views"`
	First string    `json:"first"`
	Last  string    `json:"last"`
}

var open = weir.JSON[Session]("open")

func init() {
	weir.Edition(3)
	weir.Ingress("views", "web/session")
	weir.Egresses("sessions")
	weir.Handle("web/session", session)
}

func main() {}

// session takes a page that the visitor has seen, or the delayed message that nothing was seen since.
func session(c *weir.Call, page string) error {
	if c.Origin() == weir.FromFunction {
		end(c)
		return nil
	}
	s := open.Get(c)
	if s.Views == 0 {
		s.Began, s.First = c.EventTime().UTC(), page
	}
	s.Ended, s.Last = c.EventTime().UTC(), page
	s.Views++
	open.Set(c, s)
	if page == signOut {
		c.Cancel("idle")
		end(c)
		return nil
	}
	c.After(idle).Token("idle").SendString(c.Function(), c.Key(), "")
	return nil
}

func end(c *weir.Call) {
	c.Egress("sessions").PutJSON(c.Key(), open.Get(c))
	open.Delete(c)
}
