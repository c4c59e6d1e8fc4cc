package engine

import (
	"math"
	"math/big"
	"slices"
)

// accumulator is the state of an aggregate function for one group or window. Its methods may change
// their argument.
type accumulator interface {
	add(*decimal)
	remove(*decimal)
	// result returns the aggregate of the n values that it holds. n is at least 1.
	result(n int64) any
}

type decimalSum struct{ sum decimal }

func (s *decimalSum) add(x *decimal)    { s.sum.add(x) }
func (s *decimalSum) remove(x *decimal) { s.sum.subtract(x) }
func (s *decimalSum) result(int64) any  { return s.sum.String() }

// deviation is the standard deviation of a sample. Its sums are exact, so large values that are close
// together lose no precision.
type deviation struct{ sum, squares decimal }

func (d *deviation) add(x *decimal) {
	d.sum.add(x)
	d.squares.add(x.multiply(x))
}

func (d *deviation) remove(x *decimal) {
	d.sum.subtract(x)
	d.squares.subtract(x.multiply(x))
}

func (d *deviation) result(n int64) any {
	if n < 2 {
		return nil
	}
	v := new(big.Rat).Mul(&d.sum.value, &d.sum.value)
	v.Sub(&d.squares.value, v.Quo(v, big.NewRat(n, 1)))
	variance, _ := v.Quo(v, big.NewRat(n-1, 1)).Float64()
	return math.Sqrt(variance)
}

type median struct{ values []float64 }

func (m *median) add(x *decimal) {
	value, _ := x.value.Float64()
	m.values = append(m.values, value)
}

func (m *median) remove(x *decimal) {
	value, _ := x.value.Float64()
	i := max(slices.Index(m.values, value), 0)
	m.values = slices.Delete(m.values, i, i+1)
}

func (m *median) result(n int64) any {
	slices.Sort(m.values)
	return m.values[(n-1)/2]/2 + m.values[n/2]/2
}
