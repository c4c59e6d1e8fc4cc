package functions

import "github.com/weir-run/weir/sdk/abi"

// Edition returns the edition that the module declares. A remote or unbound module has edition 1.
func (m *Module) Edition() abi.Edition {
	if m.Description == nil {
		return abi.Edition1
	}
	return abi.EditionOf(m.Description.Features)
}

// Edition returns the lowest edition of the job's WASM modules, or 1 if it has none. It is for
// display: each function follows the edition of its own module.
func (j *Job) Edition() abi.Edition {
	var lowest abi.Edition
	for i := range j.Modules {
		if m := &j.Modules[i]; !m.Remote() && (lowest == 0 || m.Edition() < lowest) {
			lowest = m.Edition()
		}
	}
	return max(lowest, abi.Edition1)
}
