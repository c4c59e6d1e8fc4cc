package yamlfile

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
)

// decode returns the file as UTF-8 with "\n" line endings and no byte order marks.
func decode(source []byte) (string, error) {
	at := Position{1, 1}
	if len(source) > MaxBytes {
		return "", at.errorf("check that this is the right file", "the file is larger than %d bytes", MaxBytes)
	}
	if order, ok := utf16Order(source); ok {
		decoded, err := unicode.UTF16(order, unicode.UseBOM).NewDecoder().Bytes(source)
		if err != nil || bytes.ContainsRune(decoded, utf8.RuneError) {
			return "", at.errorf("save the file as UTF-8", "the file is not valid UTF-16")
		}
		source = decoded
	}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(source))
	text = strings.ReplaceAll("\n"+text, "\n\uFEFF", "\n")[1:] // concatenated files have several
	for line := range strings.Lines(text) {
		if !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			return "", at.errorf("save the file as UTF-8", "the file is not UTF-8 or UTF-16 text")
		}
		at.Line++
	}
	return text, nil
}

// utf16Order detects UTF-16 by a byte order mark or by a first character that is ASCII.
func utf16Order(b []byte) (order unicode.Endianness, ok bool) {
	switch {
	case len(b) < 2:
		return order, false
	case b[0] == 0 || b[0] == 0xfe && b[1] == 0xff:
		return unicode.BigEndian, true
	}
	return unicode.LittleEndian, b[1] == 0 || b[0] == 0xff && b[1] == 0xfe
}

// document is the text of one YAML document.
type document struct {
	lines  []string
	offset int // lines before it in the file
}

// split cuts text at the markers "---" and "...". The parser gets one document at a time because
// it silently stops at a document that has only comments.
func split(text string) ([]document, error) {
	lines := strings.Split(text, "\n")
	var documents []document
	start := 0
	for i, line := range lines {
		if strings.HasPrefix(line, "%YAML ") {
			lines[i] = ""
		}
		if len(line) < 3 || line[:3] != "---" && line[:3] != "..." || len(line) > 3 && line[3] != ' ' && line[3] != '\t' {
			continue
		}
		at := Position{i + 1, 1}
		if documents = append(documents, document{lines[start:i], start}); len(documents) == maxDocuments {
			return nil, at.errorf("", "the file has more than %d documents", maxDocuments)
		}
		switch rest := strings.TrimSpace(line[3:]); {
		case rest == "" || rest[0] == '#':
			start = i + 1
		case rest[0] == '{' || rest[0] == '&' || rest == "null":
			lines[i], start = "   "+line[3:], i
		default:
			return nil, at.errorf("start the document on the next line", "text follows %s on its line", line[:3])
		}
	}
	return append(documents, document{lines[start:], start}), nil
}
