// Package maintenance tests the manual's procedures for upgrading and restoring a cluster.
package maintenance
