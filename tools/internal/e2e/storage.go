package main

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/weir-run/weir/internal/testenv/s3server"
)

// s3FaultEvery is which request to S3 meets a fault: about one in five epochs, and most are healed without ending anything.
const s3FaultEvery = 40

// s3Faults come in turn. Those at the end lose a write: an epoch fails, or the coordinator's term ends.
var s3Faults = []s3server.Fault{
	s3server.Lost, s3server.SlowDown, s3server.TornAnswer, s3server.BadGateway, s3server.Twice, s3server.Dropped, s3server.TornBody,
}

// startS3 brings an S3 server behind a faulty proxy for the checkpoints to be in.
func (w *world) startS3(ctx context.Context) (err error) {
	say("starting an S3 server")
	if w.objects, err = s3server.Start(ctx, filepath.Join(w.dir, "s3")); err != nil {
		return err
	}
	if w.network, err = s3server.NewProxy(w.objects.URL()); err != nil {
		return err
	}
	var requests atomic.Int64
	w.network.Fault = func(r *http.Request) s3server.Fault {
		// Whoever deploys is told when a job's record is in doubt; the proof has no answer to that.
		if w.healed.Load() || !strings.Contains(r.URL.Path, "/jobs/") {
			return s3server.None
		}
		n := requests.Add(1)
		if n%s3FaultEvery != 0 {
			return s3server.None
		}
		return s3Faults[int(n/s3FaultEvery)%len(s3Faults)]
	}
	w.env = append(s3server.Env(), "WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket+"/weir", "WEIR_S3_ENDPOINT="+w.network.URL(), "WEIR_S3_PATH_STYLE=true")
	return nil
}
