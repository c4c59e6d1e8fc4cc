package wasm

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weir-run/weir/internal/guest/values"
	"github.com/weir-run/weir/sdk/abi"
)

// features are the optional parts of the ABI that this host provides.
var features = []string{
	abi.FeatureValues, abi.FeatureWebAPIs, abi.FeatureHTTP, abi.FeatureEventTime, abi.FeatureSteps, abi.FeatureWindows,
	abi.FeatureCalendarWindows, abi.FeatureWindowFinal, abi.FeatureWorkflows, abi.FeatureOrderedWorkflows, abi.Edition2.Feature(),
	abi.Edition3.Feature(), abi.FeatureIDs, abi.FeatureCollectionMigrations, abi.FeatureOrderedMessages,
}

// checkFeatures refuses a module that requires a feature of a later release.
func checkFeatures(required []string) error {
	if edition := abi.EditionOf(required); edition > abi.LatestEdition {
		return &Refusal{Code: WrongABI, Where: "weir_describe",
			Detail: fmt.Sprintf("the module declares edition %d, and this server has editions 1 to %d", edition, abi.LatestEdition)}
	}
	for _, name := range required {
		if !slices.Contains(features, name) {
			return &Refusal{Code: WrongABI, Where: "weir_describe",
				Detail: fmt.Sprintf("the module requires the ABI feature %.64q, and this server has only %q", name, features)}
		}
	}
	return nil
}

func (i *Instance) valueDecode(stack []uint64) {
	budget := i.beginConversion()
	result, err := i.values.Decode(unsigned(stack[0]), unsigned(stack[1]), unsigned(stack[2]), unsigned(stack[3]))
	stack[0] = i.endConversion(budget, result, err)
}

func (i *Instance) valueEncode(stack []uint64) {
	budget := i.beginConversion()
	result, err := i.values.Encode(unsigned(stack[0]), unsigned(stack[1]), unsigned(stack[2]), unsigned(stack[3]), unsigned(stack[4]))
	stack[0] = i.endConversion(budget, result, err)
}

func unsigned(parameter uint64) uint64 { return uint64(uint32(parameter)) }

// beginConversion gives the converter the guest's memory, and returns its budget. That may exceed
// the remaining fuel by one slice, which endConversion then detects.
func (i *Instance) beginConversion() int64 {
	if i.limits.extensible {
		i.extend()
	}
	i.values.Memory = i.linear.reserved[:i.linear.usable]
	i.values.Fuel = i.rest + sliceFuel
	return i.values.Fuel
}

func (i *Instance) endConversion(budget int64, result int, err error) uint64 {
	i.charge(costHostCall + budget - i.values.Fuel)
	switch {
	case err == nil:
		return uint64(uint32(int32(result)))
	case errors.Is(err, values.ErrBudget):
		panic(ErrFuel)
	}
	panic(fmt.Errorf("%w: convert a value: %w", ErrTrap, err))
}
