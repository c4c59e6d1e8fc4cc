package gitops

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// quantityPattern matches a Kubernetes quantity with no suffix, or one from k or Ki upwards. It is
// not functions.ParseSize, which follows Flink in reading 1k as 1024 and 1m as 1 MiB.
var quantityPattern = regexp.MustCompile(`^(\d{1,19}(?:\.\d{1,9})?)(?:([kMGTPE]|[KMGTPE]i)B?)?$`)

// limits returns the quota as the API takes it, or nil if the resource has none.
func (s *namespaceSpec) limits() (map[string]int64, error) {
	if s.Quota == nil {
		return nil, nil
	}
	limits := map[string]int64{}
	for _, name := range slices.Sorted(maps.Keys(s.Quota)) {
		n, ok := parseQuantity(s.Quota[name])
		if !ok {
			return nil, fmt.Errorf("quota %.64q is %.64s; write a whole number, or a quantity such as 10Gi or 500M", name, string(s.Quota[name]))
		}
		limits[name] = n
	}
	return limits, nil
}

// parseQuantity rounds a fraction with a suffix up, so that it cannot become 0, which is unlimited.
func parseQuantity(value json.RawMessage) (int64, bool) {
	parts := quantityPattern.FindStringSubmatch(strings.Trim(string(value), `"`))
	if parts == nil {
		return 0, false
	}
	amount, _ := new(big.Rat).SetString(parts[1])
	suffix, base := strings.ToUpper(parts[2]), int64(1000)
	if suffix == "" {
		return amount.Num().Int64(), amount.IsInt() && amount.Num().IsInt64()
	}
	if len(suffix) == 2 {
		base = 1024
	}
	for range strings.IndexByte("KMGTPE", suffix[0]) + 1 {
		amount.Mul(amount, big.NewRat(base, 1))
	}
	n := new(big.Int).Quo(amount.Num(), amount.Denom())
	if !amount.IsInt() {
		n.Add(n, big.NewInt(1))
	}
	return n.Int64(), n.IsInt64()
}
