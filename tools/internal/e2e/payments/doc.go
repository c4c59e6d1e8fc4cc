// Package payments runs generated workflows that pay a bank, in all three SDKs, under seeded faults.
// A model checks that each intended payment is made once, unless the run is paused or reports an
// unknown outcome. Run it with make test-payments.
package payments
