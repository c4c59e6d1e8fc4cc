//go:build !(wasip1 || tinygo.wasm)

package weir

import "github.com/weir-run/weir/sdk/abi"

// hostMaps are the maps that package weirtest keeps.
func (c *Call) hostMaps() abi.Maps {
	if c.maps == nil {
		panic("weir: this guest has no map storage; call Guest.ServeMaps")
	}
	return c.maps
}

func (c *Call) getNumber(group, index int, key string) int {
	return c.hostMaps().MapGet(group, index, bytesOf(key), c.value[:])
}

func (c *Call) setAll(sets []byte) int { return abi.SetAll(c.hostMaps(), sets) }
