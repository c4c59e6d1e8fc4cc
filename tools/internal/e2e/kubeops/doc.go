// Package kubeops tests the operations that the chart's page describes, on a real node and under
// load: upgrades, evictions, rotations, backups and a restore. Run it with make e2e-kubernetes.
package kubeops
