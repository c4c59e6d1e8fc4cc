// Package live tests subscriptions on a cluster of real processes that are killed.
package live
