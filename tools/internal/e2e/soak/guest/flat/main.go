// Command flat is the release of the shop that charges a fixed fee.
package main

import "github.com/weir-run/weir/tools/internal/e2e/soak/guest/shop"

func init() { shop.Register("flat", func(int64) int64 { return 30 }) }

func main() {}
