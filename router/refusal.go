package router

import "context"

// Refusal is a record that its destination refused after the checkpoint had committed. It becomes a
// dead letter exactly once:
//
//  1. The egress stores it in the transaction of the other records, and calls EgressRequest.Refuse.
//  2. A task writes the dead letter and a receipt in one epoch.
//  3. The lane that publishes the receipt deletes the stored refusal.
//
// Recovery publishes all committed receipts, so the refusals that remain have no letter yet.
type Refusal struct {
	ID         string // unique for the EgressRequest.Owner
	Key, Value []byte
	Cause      string
	// Egress is the ID of the record's egress, whose Owner stores the refusal and whose lane gets the
	// receipt. If it is empty, that is the egress that reports the refusal.
	Egress string
}

// ReceiptTopic is the Topic of a receipt in an outbox. Its Key is the ID of a Refusal.
const ReceiptTopic = "weir receipt"

// RefusalStore is an Egress that stores refusals.
type RefusalStore interface {
	// Refusals returns the owner's stored refusals from outboxes up to EgressRequest.Restored, oldest
	// first. Those from Send count as the outbox after it. It waits during an outage.
	Refusals(ctx context.Context) ([]Refusal, error)
}

// LossDetector is a Lane that detects lost commits. Cookie is not enough for that, because the last
// outboxes of an idle job leave the manifest without a new cookie.
type LossDetector interface {
	// CookieWith replaces Cookie. It gets the numbers of the checkpoint's unpublished outboxes. If one
	// of them is not pending at Recover, it was published.
	CookieWith(unpublished []uint64) []byte
}
