package wire

import "github.com/weir-run/weir/functions"

// usesOAuthAudience reports whether a Kafka login of the job requests tokens for an audience.
func usesOAuthAudience(v *Version) bool {
	set := func(c functions.Cluster) bool { return c.SASL != nil && c.SASL.Audience != "" }
	return anyIngress(func(in functions.Ingress) bool { return set(in.Cluster) })(v) ||
		anyEgress(func(e functions.Egress) bool { return set(e.Cluster) })(v)
}
