package recordtext

import (
	"bufio"
	"encoding/csv"
	"errors"
	"io"
	"runtime"
	"slices"
	"strings"
	"testing"
)

func anyRoom(int) error { return nil }

func FuzzCSVSplitsARowAsTheStandardLibrary(f *testing.F) {
	for _, seed := range []string{
		"a,b", ` a , "b" ,c`, `"a""b",""`, "\"a\n\n b\", \"c\nd\",e\nf", `a"b,c`, `a,"b"c`, "a,\"b\n", `a,`, ",", "a\t\t \"b\"", `""""`, "\u00a0\"a\"", `"`,
	} {
		f.Add(seed, false)
		f.Add(seed, true)
	}
	f.Fuzz(func(t *testing.T, text string, tabs bool) {
		first, _, _ := strings.Cut(text, "\n")
		if strings.ContainsAny(text, "\r\x00\x1a\uFEFF") || first == "" || len(text) >= maxFields {
			return // lineReader deals with these
		}
		r := &csvReader{lines: &lineReader{in: bufio.NewReader(strings.NewReader(text)), room: anyRoom}, comma: ','}
		if tabs {
			r.comma = '\t'
		}
		reference := csv.NewReader(strings.NewReader(text + "\n"))
		reference.Comma, reference.TrimLeadingSpace = rune(r.comma), !tabs
		want, wantErr := reference.Read()
		if err := r.lines.next(); err != nil {
			t.Fatal(err)
		}
		row, err := r.cells(nil)
		if place, _ := errors.AsType[*FieldError](err); wantErr != nil && (place == nil || place.Column != len(want)+1) || wantErr == nil && err != nil {
			t.Fatalf("got %v; want %v in cell %d", err, wantErr, len(want)+1)
		}
		if err != nil {
			return
		}
		if len(row) != len(want) {
			t.Fatalf("got %d cells, want %q", len(row), want)
		}
		for i, cell := range row {
			line, column := reference.FieldPos(i)
			quoted := strings.HasPrefix((strings.Split(text, "\n")[line-1] + "\n")[column-1:], `"`)
			if !quoted {
				want[i] = strings.TrimSpace(want[i])
			}
			if string(cell.Value) != want[i] || cell.Quoted != quoted || cell.Line != line {
				t.Errorf("cell %d is %+v; want %q on line %d", i+1, cell, want[i], line)
			}
		}
	})
}

func TestARowTakesLittleMoreThanItsSize(t *testing.T) {
	const size = 2 << 20
	for name, c := range map[string]struct{ row, want string }{
		"cells": {strings.Repeat(",", size), "line 2, column 16385: the row has too many cells"},
		"lines": {`"` + strings.Repeat("\n", size), "line 2, column 1: a quote is misplaced"},
	} {
		in := io.MultiReader(strings.NewReader("key,note\n"), strings.NewReader(c.row))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := EachRow(in, anyRoom, func([]Field) error { return nil })
		runtime.ReadMemStats(&after)
		if err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4*size+8<<20 {
			t.Errorf("%s: allocated %d bytes for a row of %d", name, allocated, size)
		}
	}
}

func TestARowStopsGrowingWhenRoomIsRefused(t *testing.T) {
	refusal := errors.New("no room")
	var asked []int
	err := EachRow(strings.NewReader("key\n"+strings.Repeat("x", 8<<20)), func(bytes int) error {
		if asked = append(asked, bytes); bytes > 1<<20 {
			return refusal
		}
		return nil
	}, nil)
	if !errors.Is(err, refusal) || !strings.HasPrefix(err.Error(), "line 2: ") || slices.Max(asked) > 2<<20 {
		t.Errorf("got %v after asking for %v", err, asked)
	}
}
