// Package golden tests that this release reads what earlier ones stored. Each folder in testdata is
// named after the commit whose code wrote it. Never regenerate these files.
package golden
