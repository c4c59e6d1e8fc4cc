package workflowtrace

import (
	"encoding/json"
	"strconv"
	"strings"
)

// operation is an element of the input of trace/program.
type operation struct {
	Op   string        `json:"op"`
	Name string        `json:"name,omitempty"`
	N    int           `json:"n,omitempty"`
	MS   int           `json:"ms,omitempty"`
	Do   [][]operation `json:"do,omitempty"`
}

// Compile converts a program to JSON. Semicolons separate its operations, whose arguments are a name, a
// number, a duration and programs, as in "map 2 {call a; sleep 10ms} {call b}; within go 1000ms".
func Compile(text string) string {
	words := strings.Fields(strings.NewReplacer("{", " { ", "}", " } ", ";", " ; ").Replace(text))
	encoded, _ := json.Marshal(parseProgram(&words)) // only strings and numbers
	return string(encoded)
}

// parseProgram consumes words up to and including the closing brace.
func parseProgram(words *[]string) []operation {
	program := []operation{}
	for o := (*operation)(nil); len(*words) > 0; {
		word := (*words)[0]
		*words = (*words)[1:]
		digits, isDuration := strings.CutSuffix(word, "ms")
		switch n, err := strconv.Atoi(digits); {
		case word == "}":
			return program
		case word == ";":
			o = nil
		case o == nil:
			program = append(program, operation{Op: word})
			o = &program[len(program)-1]
		case word == "{":
			o.Do = append(o.Do, parseProgram(words))
		case err != nil:
			o.Name = word
		case isDuration:
			o.MS = n
		default:
			o.N = n
		}
	}
	return program
}
