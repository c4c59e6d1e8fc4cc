// Package fullcheck tests .ci/full, the script of make ci-full, with fake shards.
package fullcheck
