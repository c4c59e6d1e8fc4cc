//go:build postgres && postgres18

package cdc_test

import (
	"testing"

	"github.com/weir-run/weir/internal/testenv/s3server"
)

// The S3 server takes minutes to build, so only the full run has this test.
func TestReplayOnS3(t *testing.T) {
	objects, err := s3server.Start(t.Context(), t.TempDir())
	must(t, err)
	defer objects.Stop()
	undoBadVersion(t, "memory", append(s3server.Env(), "WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket+"/weir", "WEIR_S3_ENDPOINT="+objects.URL(), "WEIR_S3_PATH_STYLE=true")...)
}
