package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// showRows prints rows as a table or CSV, or the whole response as JSON or YAML.
func showRows(s *shell, response any, columns []string, rows [][]any) error {
	header := make([]any, len(columns))
	for i, name := range columns {
		header[i] = name
	}
	rows = append([][]any{header}, rows...)
	if s.output == "csv" {
		return writeCSV(s.out, rows)
	}
	return s.show(response, func(t *table) {
		for _, row := range rows {
			for i := range row {
				row[i] = cellText(row[i])
			}
			t.row(row...)
		}
	})
}

// cellText formats a value of an SQL result. A blob becomes an SQL literal.
func cellText(value any) string {
	switch v := value.(type) {
	case nil:
		return "NULL"
	case map[string]any:
		blob, _ := base64.StdEncoding.DecodeString(fmt.Sprint(v["base64"])) // the server encoded it
		return fmt.Sprintf("x'%x'", blob)
	}
	return fmt.Sprint(value)
}

// formula matches the start of text that a spreadsheet would evaluate, even in quotes. It also matches
// an apostrophe, so that a reader can undo the escaping.
var formula = regexp.MustCompile(`^(['\t\r\n]|[\s\p{Z}\p{C}]*[-=+@＝＋－＠])`)

// writeCSV quotes all text, which encoding/csv cannot do. That tells it apart from numbers and NULL.
func writeCSV(out io.Writer, rows [][]any) error {
	w := bufio.NewWriter(out)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, value := range row {
			switch text := cellText(value); value.(type) {
			case nil:
				if len(row) == 1 { // readers skip an empty line
					cells[i] = `""`
				}
			case json.Number:
				cells[i] = text
			default:
				if formula.MatchString(text) {
					text = "'" + text
				}
				cells[i] = `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
			}
		}
		fmt.Fprintln(w, strings.Join(cells, ","))
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}
