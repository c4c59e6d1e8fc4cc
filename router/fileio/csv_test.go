package fileio

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/weir-run/weir/functions"
)

// expectRows reads text at once and with a resume after each row. In want, "…" matches the rest of
// an error.
func expectRows(t *testing.T, source functions.FileSource, text, want string) {
	t.Helper()
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", "[^<>]*") + "$")
	for _, file := range []string{text, gzipped(text)} {
		for _, resume := range []bool{false, true} {
			if got := readText(t, "csv", file, source, resume); !pattern.MatchString(got) {
				t.Errorf("%.200q (resume: %t)\n got %s\nwant %s", text, resume, got, want)
			}
		}
	}
}

func TestColumnDecidesTheMarkOfAnAmbiguousCell(t *testing.T) {
	source := functions.FileSource{Delimiter: "\t", Columns: map[string]string{"n": "number"}}
	expectRows(t, source, "n\n1.250\n2,5\n1.250,75\n1,250", `{"n":1250}{"n":2.5}{"n":1250.75}{"n":1.25}`)
	expectRows(t, source, "n\n1,250\n1.250\n2.5", `{"n":1250}{"n":1.25}{"n":2.5}`)
	expectRows(t, source, "n\n1.250\n1.000.000", `{"n":1250}{"n":1000000}`)
	expectRows(t, source, "n\n1.250\n7", `{"n":1.25}{"n":7}`)
	expectRows(t, source, "n\n2,5\n1.250\n3.5\n4.5", `{"n":2.5}<line 3: …set decimal…>{"n":3.5}{"n":4.5}`)
	source.Columns["i"] = "integer"
	expectRows(t, source, "n\ti\n2,5\t1.000", `{"n":2.5,"i":1000}`)
	expectRows(t, source, "n\ti\n2\t1.000", `<line 2: …set decimal…>`)
	expectRows(t, source, "n\ti\n1.250\t3,00\n1\t3,5", `<line 2: …set decimal…><line 3: …is not an integer…>`)
}

func TestStrayQuoteRejectsOneLine(t *testing.T) {
	const stray, row = "<line 2: a quote is not closed…>", `{"k":"b","v":"nail"}`
	for rest, want := range map[string]string{
		"b,nail\nc,\"bolt\"\nb,nail":   stray + row + `{"k":"c","v":"bolt"}` + row,
		"b,nail\r\n\r\nb,nail":         stray + row + row,
		"c,\"two\nlines\"\nb,nail":     stray + `{"k":"c","v":"two\nlines"}` + row,
		strings.Repeat("b,nail\n", 40): stray + strings.Repeat(row, 40),
		"for 5\" disks\"\nb,nail":      "<line 2: text follows the closing quote…>" + row,
		"and more text":                "unreadable input: line 2: a quote is not closed…",
	} {
		expectRows(t, functions.FileSource{}, "k,v\na,\"Big pipe\n"+rest, want)
	}
	expectRows(t, functions.FileSource{}, "k,\"v\nb,nail\nc,\"bolt\"", "unreadable input: line 1: a quote is not closed…")
}

func TestTrimSetting(t *testing.T) {
	const text = "k, v\r\n a ,\"1\r\n2\r3\"\r\n"
	expectRows(t, functions.FileSource{}, text, `{"k":"a","v":"1\n2\n3"}`)
	expectRows(t, functions.FileSource{Untrimmed: true}, text, `{"k":" a ","v":"1\r\n2\r3"}`)
}

func TestCSVWithoutHeader(t *testing.T) {
	source := functions.FileSource{ColumnNames: []string{"k", "n"}, Columns: map[string]string{"n": "number"}}
	for _, text := range []string{"\"a,b\",1.5\nc,2", "\uFEFF\r\na,b;1,5\r\nc;2\r\n", "sep=|\na,b|1.5\nc|2"} {
		expectRows(t, source, text, `{"k":"a,b","n":1.5}{"k":"c","n":2}`)
	}
}

func TestSearchForRowsIsBounded(t *testing.T) {
	blank := strings.Repeat("\n", 2<<20)
	expectRows(t, orders, blank, "…have no header…")
	expectRows(t, orders, strings.Repeat("x", 2<<20), "…the first row does not end…")

	path := filepath.Join(t.TempDir(), "blank")
	must(0, os.WriteFile(path, []byte(blank), 0o600))
	c := &Config{Ingress: ingressOf("text", functions.FileSource{Path: path}), Tasks: 1}
	ctx, cancel := context.WithCancel(t.Context())
	r := must(openReader(ctx, c, &must(c.ownFiles())[0]))
	defer r.close()
	cancel()
	if _, err := r.next(); errors.Is(err, io.EOF) {
		t.Error("the reader continued to the end after its context was canceled")
	}
}

func TestGlobStopsInACycleOfLinks(t *testing.T) {
	dir := t.TempDir()
	must(0, errors.Join(os.Symlink(".", dir+"/a"), os.Symlink(".", dir+"/b")))
	if got := must(glob(dir+"/*/b", new(1000))); strings.Join(got, " ") != dir+"/a/b "+dir+"/b/b" {
		t.Errorf("got %q", got)
	}
	if _, err := glob(dir+strings.Repeat("/*", 30), new(1000)); !errors.Is(err, errWideGlob) {
		t.Errorf("got %v, want the limit", err)
	}
}

func FuzzCellsSurviveTheStandardWriter(f *testing.F) {
	f.Add(" a ", "5\" disk,\r\n\"b\"\r")
	f.Fuzz(func(t *testing.T, a, b string) {
		if len(a+b) > 80 || !utf8.ValidString(a) || !utf8.ValidString(b) || strings.ContainsAny(a+b, "\x00\x1a\uFEFF") {
			return // these select an encoding, or mark the end of a file
		}
		var text strings.Builder
		must(0, csv.NewWriter(&text).WriteAll([][]string{{"id", "a", "b"}, {"1", a, b}}))
		rows := readText(t, "csv", text.String(), functions.FileSource{Untrimmed: true}, false)
		var got struct{ A, B string }
		if err := json.Unmarshal([]byte(rows), &got); err != nil || got.A != a || got.B != b {
			t.Errorf("%q was read as %s", text.String(), rows)
		}
	})
}
