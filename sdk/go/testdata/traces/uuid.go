//go:build go1.27

package main

import "uuid"

func init() {
	standardUUIDs = func() any {
		first, second := uuid.NewV7(), uuid.NewV7()
		if first.Compare(second) >= 0 {
			panic("the UUIDs of a run are out of order")
		}
		return []uuid.UUID{uuid.New(), first, second}
	}
}
