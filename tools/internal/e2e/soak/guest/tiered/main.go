// Command tiered is the release of the shop that charges 3% of the first 5,000 cents and 1% of the rest.
package main

import "github.com/weir-run/weir/tools/internal/e2e/soak/guest/shop"

func init() {
	shop.Register("tiered", func(cents int64) int64 {
		if cents <= 5000 {
			return cents * 3 / 100
		}
		return 150 + (cents-5000)/100
	})
}

func main() {}
