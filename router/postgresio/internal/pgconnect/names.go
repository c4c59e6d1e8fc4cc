package pgconnect

import (
	"regexp"
	"strings"
)

const namePart = `("(?:[^"\x00]|"")+"|[^".\x00]+)`

// TableName matches name or schema.name.
var TableName = regexp.MustCompile(`^(?:` + namePart + `\.)?` + namePart + `$`)

// Spellings returns the quoted name of a table as written, and as SQL would fold it.
func Spellings(name string) []string {
	var exact, lower []string
	for _, part := range TableName.FindStringSubmatch(name)[1:] {
		if strings.HasPrefix(part, `"`) {
			exact, lower = append(exact, part), append(lower, part)
		} else if part != "" {
			exact, lower = append(exact, `"`+part+`"`), append(lower, `"`+strings.ToLower(part)+`"`)
		}
	}
	return []string{strings.Join(exact, "."), strings.Join(lower, ".")}
}
