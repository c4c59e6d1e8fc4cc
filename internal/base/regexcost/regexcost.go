// Package regexcost estimates the cost of a regular expression without compiling it.
package regexcost

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

// Max limits one pattern. The unit is about one instruction of the compiled program. Package regexp
// itself accepts programs of 128 MB.
const Max = 20_000

// The parser copies a table for each Unicode class, and visits each character of a range if it
// ignores case.
const classCost, foldedRangeCost = 100, 1000

var (
	ignoresCase = regexp.MustCompile(`\(\?[msU]*i`)
	wideRange   = regexp.MustCompile(`-(\\x\{|[^\x00-\x{7FF}])`)
	errTooLarge = fmt.Errorf("the regular expression exceeds the limit of %d instructions; shorten it, or use smaller repeat counts", Max)
)

// Cost is an estimate for one pattern.
type Cost struct {
	Compile int
	PerByte int // of the input, in the worst case
}

// Of returns the cost of a pattern, or an error if it is invalid or costs more than Max to compile.
func Of(pattern string) (Cost, error) {
	parse := len(pattern) + classCost*(strings.Count(pattern, `\p`)+strings.Count(pattern, `\P`))
	if parse <= Max && ignoresCase.MatchString(pattern) {
		parse += foldedRangeCost * len(wideRange.FindAllStringIndex(pattern, -1))
	}
	if parse > Max {
		return Cost{}, errTooLarge
	}
	tree, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return Cost{Compile: parse}, err
	}
	size := instructions(tree)
	if size > Max {
		return Cost{}, errTooLarge
	}
	return Cost{Compile: max(parse, size), PerByte: size}, nil
}

// instructions cannot overflow, because the parser limits nested repeats to 1,000 in total.
func instructions(tree *syntax.Regexp) (n int) {
	if tree.Op == syntax.OpLiteral {
		return len(tree.Rune)
	}
	for _, sub := range tree.Sub {
		n += instructions(sub)
	}
	if tree.Op == syntax.OpRepeat {
		n *= max(tree.Min, tree.Max, 1)
	}
	return n + 1
}
