// Command pageviews summarizes web analytics events by visitor. The events are nested, and have
// optional fields and fields that this function does not know.
package main

import (
	"time"

	weir "github.com/weir-run/weir/sdk/go"
)

type Page struct {
	URL      string   `json:"url"`
	Title    string   `json:"title"`
	Referrer string   `json:"referrer,omitempty"`
	Tags     []string `json:"tags"`
}

type Screen struct {
	Width   int     `json:"width"`
	Height  int     `json:"height"`
	Density float64 `json:"density"`
}

type Location struct {
	City string  `json:"city"`
	Lat  float64 `json:"lat"`
	Lon  float64 `json:"lon"`
}

type Client struct {
	UserAgent string    `json:"userAgent"`
	Mobile    bool      `json:"mobile"`
	Screen    Screen    `json:"screen"`
	Location  *Location `json:"location"`
}

type Campaign struct {
	Name   string `json:"name"`
	Source string `json:"source"`
}

type Resource struct {
	Path   string  `json:"path"`
	Bytes  int64   `json:"bytes"`
	Millis float64 `json:"millis"`
}

type PageView struct {
	ID         string     `json:"id"`
	Visitor    string     `json:"visitor"`
	Time       time.Time  `json:"time"`
	Page       Page       `json:"page"`
	Client     Client     `json:"client"`
	Campaign   *Campaign  `json:"campaign,omitempty"`
	LoadMillis float64    `json:"loadMillis"`
	Resources  []Resource `json:"resources"`
}

type Activity struct {
	Views      int64     `json:"views"`
	Bytes      int64     `json:"bytes"`
	LoadMillis float64   `json:"loadMillis"`
	LastSeen   time.Time `json:"lastSeen"`
	LastTitle  string    `json:"lastTitle"`
	City       string    `json:"city,omitempty"`
	Campaign   string    `json:"campaign,omitempty"`
}

var activity = weir.JSON[Activity]("activity")

func init() {
	weir.Ingress("pageviews", "web/visitor")
	weir.Egresses("weir-out")
	weir.Handle("web/visitor", func(c *weir.Call, v PageView) error {
		a := activity.Get(c)
		a.Views++
		for _, r := range v.Resources {
			a.Bytes += r.Bytes
		}
		a.LoadMillis += v.LoadMillis
		a.LastSeen, a.LastTitle = v.Time, v.Page.Title
		if v.Client.Location != nil {
			a.City = v.Client.Location.City
		}
		if v.Campaign != nil {
			a.Campaign = v.Campaign.Name
		}
		activity.Set(c, a)
		c.Egress("weir-out").PutJSON(c.Key(), a)
		return nil
	})
}

func main() {}
