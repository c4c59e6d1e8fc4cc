package wire

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/weir-run/weir/functions"
)

// ClusterKey names a Kafka cluster in lanes and manifests: equal fields, equal key.
func ClusterKey(c functions.Cluster) string {
	b, err := json.Marshal(c)
	if err != nil {
		panic(fmt.Sprintf("wire: encode cluster: %v", err))
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:4])
}

// Clusters are those that a job reads or writes, by their keys.
func Clusters(job *functions.Job) map[string]functions.Cluster {
	clusters := map[string]functions.Cluster{}
	if !job.UsesKafka() {
		return clusters
	}
	for i := range job.Egresses {
		clusters[ClusterKey(job.Egresses[i].Cluster)] = job.Egresses[i].Cluster
	}
	for i := range job.Ingresses {
		clusters[ClusterKey(job.Ingresses[i].Cluster)] = job.Ingresses[i].Cluster
	}
	return clusters
}
