package registry

import (
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/router"
)

// Shadow describes a shadow deployment. It is stored with the fork that is created last and deleted
// first, so a shadow without it is incomplete.
type Shadow struct {
	CreatedAt   time.Time         `json:"createdAt"`
	LiveUID     string            `json:"liveUid"`
	BaseVersion int               `json:"baseVersion"`
	Base        functions.Job     `json:"base"`  // the live version when it was forked
	Next        functions.Job     `json:"next"`  // what a promotion deploys
	Start       []router.Position `json:"start"` // of the savepoint
}
