package config

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/weir-run/weir/internal/base/httptime"
	"github.com/weir-run/weir/internal/base/resend"
	"github.com/weir-run/weir/internal/command/usererr"
)

const (
	keyRequestHold = "request-hold"
	keyReadTimeout = "http-read-timeout"
	keyIdleTimeout = "http-idle-timeout"
	keyStagger     = "restart-stagger"
)

// timeout is a duration setting with a range.
type timeout struct {
	key                   string
	value                 *time.Duration
	standard, least, most time.Duration
	usage                 string
}

func (c *Config) timeouts() []timeout {
	return []timeout{
		{keyRequestHold, &c.RequestHold, resend.Limit, 0, resend.Limit,
			"longest time to hold an HTTP invocation while its job restarts or the leader changes; 0 turns holding off"},
		{keyReadTimeout, &c.HTTPReadTimeout, httptime.DefaultRead, time.Second, time.Hour,
			"longest time for a client to send an HTTP invocation"},
		// A shorter one would close the connections that standby JobManagers keep for forwarding.
		{keyIdleTimeout, &c.HTTPIdleTimeout, httptime.DefaultIdle, httptime.DefaultIdle, 24 * time.Hour,
			"time after which an idle HTTP connection is closed; raise it above that of your load balancer"},
		{keyStagger, &c.RestartStagger, 2 * time.Minute, 0, 10 * time.Minute,
			"longest delay of a job's restart if its processes keep dying; 0 turns the delays and their alert off, as for chaos tests"},
	}
}

func addTimeoutFlags(flags *pflag.FlagSet) {
	for _, t := range new(Config).timeouts() {
		flags.String(t.key, t.standard.String(), t.usage)
	}
}

func (c *Config) readTimeouts(text func(key string) string) (err error) {
	for _, t := range c.timeouts() {
		*t.value, err = time.ParseDuration(text(t.key))
		if err != nil || *t.value < t.least || *t.value > t.most {
			return usererr.New(fmt.Sprintf("configuration: %s is %q; want a duration from %v to %v", t.key, text(t.key), t.least, t.most))
		}
	}
	return nil
}

func (c *Config) addTimeouts(values map[string]any) {
	for _, t := range c.timeouts() {
		if *t.value != t.standard {
			values[t.key] = t.value.String()
		}
	}
}
