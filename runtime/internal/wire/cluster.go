package wire

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/functions"
)

// ClusterKey identifies a destination in lane IDs and manifests. Every field of a Kafka cluster
// counts. Another egress keeps its key if its credentials or options change, so that a deployment
// can fix them while output is pending.
func ClusterKey(c functions.Cluster) string {
	if s := c.Settings; s != nil {
		c.Settings = &functions.ConnectorSettings{Kind: s.Kind, ID: s.ID}
	}
	b, err := json.Marshal(c)
	if err != nil {
		panic(fmt.Sprintf("wire: encode cluster: %v", err))
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:4])
}

// Clusters returns a job's Kafka clusters and other destinations, by key.
func Clusters(job *functions.Job) map[string]functions.Cluster {
	clusters := map[string]functions.Cluster{}
	for i := range job.Egresses {
		clusters[ClusterKey(job.Egresses[i].Cluster)] = job.Egresses[i].Cluster
	}
	if !job.UsesKafka() {
		return clusters
	}
	for i := range job.Ingresses {
		clusters[ClusterKey(job.Ingresses[i].Cluster)] = job.Ingresses[i].Cluster
	}
	return clusters
}
