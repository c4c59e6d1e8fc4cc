package recordtext

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// ReadKeys reads one key per line, in the character encodings and line endings of [Lines.Each]. It
// skips empty lines. Spaces around a key are ambiguous, so only Raw accepts them.
func (e KeyEncoding) ReadKeys(in io.Reader) (keys []string, _ error) {
	scanner := scanLines(in)
	for number := 1; scanner.Scan(); number++ {
		line := strings.TrimLeft(scanner.Text(), "\uFEFF") // of concatenated files
		if line == "" {
			continue
		}
		key, err := e.decodeLine(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		keys = append(keys, key)
	}
	return keys, scanner.Err()
}

func (e KeyEncoding) decodeLine(line string) (string, error) {
	switch {
	case !utf8.ValidString(line) || strings.ContainsRune(line, 0):
		return "", errors.New("not UTF-8 text; convert the input to UTF-8, or write binary keys with --key-encoding hex")
	case e != Raw && strings.TrimSpace(line) != line:
		return "", fmt.Errorf("%.80q starts or ends with white space; remove it, or pass --key-encoding raw if it is part of the key", line)
	}
	return e.Decode(line)
}
