// Package chart tests the Helm chart with a real API server and Prometheus: make test-kubernetes.
package chart
