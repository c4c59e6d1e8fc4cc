package quota

// bucket is a token bucket that holds at most one second's allowance. It can be overdrawn, because
// the cost of a batch is known only after the batch has run.
type bucket struct {
	rate int64 // per second; 0 means unlimited
	left int64 // in thousandths, so that a millisecond adds a whole number; negative is debt
}

// setRate changes the rate. A higher rate repays existing debt sooner, so an operator can correct a
// quota that was too low. A lower rate does not lengthen the repayment.
func (b *bucket) setRate(rate int64) {
	switch {
	case rate == b.rate:
		return
	case rate == 0:
		*b = bucket{}
		return
	case b.rate == 0:
		b.left = 1000 * rate
	case b.left >= 0 || rate < b.rate:
		b.left = int64(float64(b.left) / float64(b.rate) * float64(rate))
	}
	b.rate = rate
}

// refill adds the allowance for the elapsed time.
func (b *bucket) refill(millis int64) {
	if b.rate == 0 {
		return
	}
	full := 1000 * b.rate
	if millis > (full-b.left)/b.rate { // also prevents overflow of the product
		b.left = full
		return
	}
	b.left += millis * b.rate
}

func (b *bucket) spend(amount int64) {
	if b.rate > 0 {
		b.left -= 1000 * amount
	}
}

// wait returns the milliseconds until the bucket owes at most debt milliseconds of allowance.
func (b *bucket) wait(debt int64) int64 {
	if b.rate == 0 {
		return 0
	}
	short := -b.left - debt*b.rate
	if short <= 0 {
		return 0
	}
	return (short + b.rate - 1) / b.rate
}
