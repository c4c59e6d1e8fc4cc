package config

import (
	"fmt"
	"strconv"

	"github.com/weir-run/weir/internal/command/usererr"
)

const (
	keyS3Budget   = "s3-request-budget"
	s3BudgetUsage = "S3 requests per second and job at which the auto checkpoint interval is lengthened: a number, off, or auto (the default: 200 for jobs on several TaskManagers)"
)

// parseBudget sets RequestBudget.
func (c *Storage) parseBudget() error {
	switch c.budget {
	case "", "auto":
	case "off", "false", "0": // YAML 1.1 tools, such as Helm, turn off into false
		c.RequestBudget = -1
	default:
		n, err := strconv.Atoi(c.budget)
		if err != nil || n < 1 {
			return usererr.New(fmt.Sprintf("configuration: %s is %q; want a whole number of requests per second, auto or off", keyS3Budget, c.budget))
		}
		c.RequestBudget = n
	}
	return nil
}
