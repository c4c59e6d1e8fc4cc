package main

import (
	"strings"
	"testing"
)

func TestEraseReadsKeyListsExactly(t *testing.T) {
	s := newStage(t)
	s.transcript(t, words(t, "weir deploy"))
	for _, test := range []struct{ input, encoding, want string }{
		{"\xff\xfea\x00\r\x00\n\x00b\x00", "auto", `["a" "b"]`},
		{"\xfe\xff\x00a\x00\n\x00b", "auto", `["a" "b"]`},
		{"\ufeffa\r\r\ufeffb c\r", "auto", `["a" "b c"]`},
		{"a\x00\n\x00", "auto", "line 1: not UTF-8"},
		{"a\nJos\xe9", "auto", "line 2: not UTF-8"},
		{"a\nb \n", "auto", `line 2: "b " starts or ends with white space`},
		{"a\nb \n", "raw", `["a" "b "]`},
		{`"b\x20"`, "auto", `["b "]`},
		{`""`, "json", "a key cannot be empty"},
		{"\n", "auto", "has no keys"},
		{"6e6fff", "hex", `found no data for 1 of 1 key: "no\xff"`},
		{"a\nno1\nno2\nno3\nno4\nno5\nno6", "auto", "found no data for 6 of 7 keys: no1, no2, no3, no4, no5, ...\n"},
	} {
		s.shell.in = strings.NewReader(test.input)
		got := s.transcript(t, words(t, "weir state erase example/counter --job ads --keys - --yes --key-encoding "+test.encoding))
		if !strings.Contains(got, test.want) {
			t.Errorf("%q: got %s, want %s", test.input, got, test.want)
		}
	}
}

func TestEraseReadsAnExportedList(t *testing.T) {
	s := newStage(t)
	s.transcript(t, words(t, "weir deploy"))
	exported := s.transcript(t, words(t, "weir state erasures ads"))
	list := exported[strings.Index(exported, "{"):]
	for input, want := range map[string]string{
		list:                     "already has every erasure",
		"\ufeff" + list + "\r\n": "already has every erasure",
		"\xff\xfe" + strings.Join(strings.Split(list, ""), "\x00") + "\x00": "already has every erasure",
		list[:10]:   "nothing was erased",
		list + list: "nothing was erased",
		"":          "nothing was erased",
	} {
		s.shell.in = strings.NewReader(input)
		if got := s.transcript(t, words(t, "weir state erase --job ads --list - --yes")); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", input, got, want)
		}
	}
}
