// Package corpus runs the same jobs and inputs on any release of Weir, and compares the outputs with
// recordings. See docs/internals/release-corpus.md.
package corpus

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
)

// settings is a mapping in module.yaml.
type settings = map[string]any

// Case is one topic or file of a job, with its records.
type Case struct {
	name     string
	topic    settings // of the topic or file
	function string   // default: echo
	schema   string   // in the registry
	encodes  string   // the format of the case's own egress, if it has one

	// Each row is the value of a Kafka record or, if there is a header, a line of a CSV file.
	rows   []string
	header string
	keys   []string // default: "k"

	showsValue, showsTime bool // in addition to the key
}

// id changes with anything that can affect the outputs, so that a stale recording does not match.
func (c *Case) id() string {
	inputs := fmt.Append(nil, c.topic, c.function, c.schema, c.encodes, c.rows, c.header, c.keys)
	return fmt.Sprintf("%s #%04x", c.name, uint16(crc32.ChecksumIEEE(inputs)))
}

// plain reports whether the case needs no format or expression, and so runs on 0.1.0.
func (c *Case) plain() bool { return strings.HasPrefix(c.name, "plain ") }

// Cases returns the cases that a release can express, or all if release is empty.
func Cases(release string) []Case {
	seen := map[string]bool{}
	all := slices.Concat(plainCases(), expressionCases(), csvCases(), envelopeCases(), avroCases(), protobufCases())
	return slices.DeleteFunc(all, func(c Case) bool {
		repeated := seen[c.id()]
		seen[c.id()] = true
		return repeated || release == "0.1.0" && !c.plain()
	})
}

// random uses only the PCG algorithm, whose sequence is the same in every Go release.
type random struct{ source *rand.PCG }

func seeded(seed uint64) random { return random{rand.NewPCG(seed, 0)} }

func (r random) below(n int) int { return int(r.source.Uint64() % uint64(n)) }

func pick[T any](r random, choices ...T) T { return choices[r.below(len(choices))] }

func plainCases() []Case {
	return []Case{
		{name: "plain bytes", rows: []string{"a", "", "\x00\xff", "\uFEFF{}", "b"}, keys: []string{"k", "a/b", "\xfe", " é ", ""}, showsValue: true, showsTime: true},
		{name: "plain keyHeader", topic: settings{"keyHeader": "row"}, rows: []string{"a", "b"}},
		{name: "plain missing keyHeader", topic: settings{"keyHeader": "absent"}, rows: []string{"a"}},
		{name: "plain sum", function: "sum", showsValue: true, rows: []string{"1", "-3", "+4", " 5", "6\n", "007", "1.0", "1e2", `"8"`, "", "9007199254740993", "9223372036854775808"}},
		{name: "plain JSON", function: "order", showsValue: true, rows: []string{
			`{"id":9007199254740993,"price":1e21}`, `{"ID":1,"Name":"<é\u2028>"}`, `{"id":1,"id":2,"other":3}`, `{"id":1.0}`, `{"id":"1"}`,
			`{"data":"AP8=","price":0.1}`, `{"more":{"b":[1,2.50,null],"a":1e-7}}`, `{"name":"\ud83d\ude00"}`, `null`, ``, `{"id":1}x`, `[]`,
		}},
	}
}
