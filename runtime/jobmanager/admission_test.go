package jobmanager

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager/internal/registry"
)

func TestEarlierVersionsReachOnlyAdmittedClusters(t *testing.T) {
	job := func(address string) functions.Job {
		return functions.Job{Namespace: "ads", Ingresses: []functions.Ingress{
			{ID: address, Cluster: functions.Cluster{Address: address}, Topics: []functions.IngressTopic{{Topic: "t"}}},
		}}
	}
	for earlier, want := range map[string]bool{"allowed": true, "denied": false} {
		contacted := map[string]bool{}
		d := &deployer{
			log: slog.New(slog.DiscardHandler),
			policy: func(next, _ *functions.Job) error {
				if next.Namespace == "ads" && next.Ingresses[0].Cluster.Address == "denied" {
					return errors.New("denied")
				}
				return nil
			},
			clusterID: func(_ context.Context, c functions.Cluster) (string, error) {
				contacted[c.Address] = true
				return c.Address, nil
			},
		}
		d.planOffsets(t.Context(), nil, &registry.Origin{Versions: []functions.Job{job(earlier)}}, new(job("new")), false)
		if contacted[earlier] != want {
			t.Errorf("cluster %s: contacted = %t", earlier, !want)
		}
	}
}
