package values

import "unsafe"

const (
	// Limits of the steps of one gap, and of all gaps of an instance.
	maxGapSteps      = 256
	maxInstanceSteps = 4096
	// maxGapDepth is the number of levels of unknown objects whose names are predicted.
	maxGapDepth = 4
	// A match adds 1 to a gap's credit, and a mismatch takes missPenalty. Without credit, the gap is
	// unused gapPause times and then learned again, so irregular input costs little extra.
	maxGapCredit = 16
	missPenalty  = 2
	gapPause     = 256
)

// gap predicts the text between a field of a struct and the value of the next field that the struct
// knows, or the end of the object.
//
// A producer writes the same members in the same order, so only their values differ between
// messages. Comparing the rest with an earlier message replaces scanning names, looking them up and
// checking punctuation (BenchmarkEvent). Values are still validated, and a gap costs the same fuel
// as the members in it, so a prediction changes nothing but speed.
type gap struct {
	steps  []gapStep
	field  int // that follows, or -1 at the end of the object
	fuel   int // in addition to costSkippedByte for each byte
	credit int // if negative, the rest of a pause; if 0, the gap is learned next
}

// gapStep is up to shortBytes of fixed text, which any value may follow.
type gapStep struct {
	shortText
	length, depth uint8
	value         bool
}

// skipGap skips the gap at the member at i, where the field with the index expected was not found.
// It returns gap.field and the index after the gap, or declined if it has no matching prediction.
func (d *decoder) skipGap(t *valueType, expected, i int) (field, end int) {
	if t.gaps == nil {
		t.gaps = make([]gap, len(t.fields)+1)
	}
	g := &t.gaps[expected]
	switch {
	case d.depth+maxGapDepth >= maxDepth:
		return -1, declined
	case g.credit < 0:
		g.credit++
		return -1, declined
	case g.credit == 0 && !d.learnGap(g, t, expected, i):
		g.credit = -gapPause
		return -1, declined
	}
	end = d.src.match(g.steps, i, d.depth)
	if end >= 0 {
		g.credit = min(g.credit+1, maxGapCredit)
		d.spend(g.fuel + costSkippedByte*(end-i))
	} else if g.credit -= missPenalty; g.credit <= 0 {
		g.credit = -gapPause
	}
	return g.field, end
}

// match skips the text that steps describe.
func (s text) match(steps []gapStep, i, depth int) int {
	limit := min(len(s), cap(s)-shortBytes)
	for i >= 0 {
		done, end := matchSimple(steps, unsafe.SliceData(s), i, limit)
		if done == len(steps) {
			i = end
			break
		}
		step := &steps[done]
		if end >= limit || !step.isAt(s, end) {
			return declined
		}
		i, steps = end+int(step.length), steps[done+1:]
		if step.value {
			i, _ = s.skip(i, depth+int(step.depth))
		}
	}
	if i > len(s) {
		return declined
	}
	return i
}

// learnGap makes g describe the gap at i, and reports whether that is possible. It costs no fuel,
// because the caller then charges fuel for the same text.
func (d *decoder) learnGap(g *gap, t *valueType, expected, i int) bool {
	s, start, fuel, skipped := d.src, i, d.Fuel, 0
	d.gapSteps -= len(g.steps)
	l := gapLearner{s: s, done: i, limit: min(maxGapSteps, maxInstanceSteps-d.gapSteps)}
	*g = gap{field: -1, credit: maxGapCredit / 2}
	for more := true; more; {
		if expected < len(t.fields) && s.literal(i, t.fields[expected].label) >= 0 {
			g.field, i = expected, i+len(t.fields[expected].label)
			break
		}
		if _, plain := s.string(i); !plain { // the name may need a mark
			i = declined
			break
		}
		g.field, i = d.lookup(t, i)
		if g.field >= 0 {
			break
		}
		i = s.space(i)
		end := l.value(i, 0)
		skipped += end - i
		i, more = s.next(end, '{')
	}
	g.fuel, d.Fuel = int(fuel-d.Fuel)+costSkippedByte*(skipped-(i-start)), fuel
	if !l.fixed(i) {
		return false
	}
	g.steps = l.steps
	d.gapSteps += len(g.steps)
	return true
}

// gapLearner divides a text into steps.
type gapLearner struct {
	s     text
	steps []gapStep
	done  int // index up to which steps describe s
	limit int // of steps
}

// fixed adds the text up to end. It reports false if end is declined or there are too many steps.
func (l *gapLearner) fixed(end int) bool {
	for l.done < end && len(l.steps) < l.limit {
		part := l.s[l.done:min(end, l.done+shortBytes)]
		l.steps = append(l.steps, gapStep{shortText: shorten(view(part)), length: uint8(len(part))})
		l.done += len(part)
	}
	return end >= 0 && l.done == end
}

// value adds the value at i, and returns its end. An array is one step, because lengths vary.
func (l *gapLearner) value(i, depth int) int {
	if l.s.at(i) == '{' && depth < maxGapDepth {
		more := false
		for i, more = l.s.open(i, '{'); more; i, more = l.s.next(i, '{') {
			i, _ = l.s.string(i)
			i = l.value(l.s.colon(i), depth+1)
		}
		return i
	}
	end, _ := l.s.skip(i, depth)
	if end < 0 || !l.fixed(i) {
		return declined
	}
	step := &l.steps[len(l.steps)-1]
	step.value, step.depth, l.done = true, uint8(depth), end
	return end
}
