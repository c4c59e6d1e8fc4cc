package facts

import (
	"reflect"
	"runtime"
	"strings"
)

// Rules returns the name of each rule in the table, by field and operation. A missing one is "".
func Rules() map[string]map[string]string {
	columns := [operations]string{
		commit: "commit", attempt: "attempt", version: "version", savepoint: "savepoint", backup: "backup",
		point: "point", restore: "restore", regroup: "regroup", purge: "purge", edit: "edit", replay: "replay",
	}
	rules := map[string]map[string]string{}
	for field, row := range table {
		rules[field] = map[string]string{}
		for operation, rule := range row {
			name := runtime.FuncForPC(reflect.ValueOf(rule).Pointer()).Name()
			rules[field][columns[operation]] = name[strings.LastIndex(name, ".")+1:]
		}
	}
	return rules
}
