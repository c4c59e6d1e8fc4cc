package yamlfile_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/base/yamlfile"
)

func render(nodes ...*yamlfile.Node) string {
	var parts []string
	for _, n := range nodes {
		switch n.Kind {
		case yamlfile.List:
			parts = append(parts, "["+render(n.Items...)+"]")
		case yamlfile.Mapping:
			var fields []string
			for _, f := range n.Fields {
				fields = append(fields, f.Key+"="+render(f.Value))
			}
			parts = append(parts, "{"+strings.Join(fields, " ")+"}")
		default:
			parts = append(parts, n.Text)
		}
	}
	return strings.Join(parts, " ")
}

var forms = []struct{ source, want string }{
	{"", ""},
	{"\ufeffa: 1\n\ufeff---\n\ufeffb: 2", "{a=1} {b=2}"},
	{"\xff\xfea\x00:\x00 \x00\xe9\x00", "{a=é}"},
	{"\xfe\xff\x00a\x00:\x00 \x00\xe9", "{a=é}"},
	{"a\x00:\x00 \x001\x00", "{a=1}"},
	{"a: 1\r\n---\rb: 2\r", "{a=1} {b=2}"},
	{"---\n# comment\n---\na: 1\n---\n", "{a=1}"},
	{"%YAML 1.2\n--- # one\na: 1\n...\n--- {b: 2}\n--- null\n...\n", "{a=1} {b=2}"},
	{"a: |- # text\n  x\n  ---\nb: 007", "{a=x\n--- b=007}"},
	{"a: !!str true\nb: !!int 3", "{a=true b=3}"},
	{"{\n\t\"a\": [1,\t2],\n\t\"b\":{}\n}", "{a=[1 2] b={}}"},
	{"a: &x [1, 2]\nb: *x\n---\nc: [*x, *x]", "{a=[1 2] b=[1 2]} {c=[[1 2] [1 2]]}"},
	{"- &x {a: 1, b: 1}\n- &y {b: 2, c: 2}\n- <<: [*x, *y]\n  a: 3", "[{a=1 b=1} {b=2 c=2} {a=3 b=1 c=2}]"},
	{"a: &x\n  b: 1\nc: {<<: *x, d: *x}\n'<<': 1", "{a={b=1} c={d={b=1} b=1} <<=1}"},
	{"a: &x\nb: 1", "{a= b=1}"},
	{strings.Repeat("{a: ", 32) + "1" + strings.Repeat("}", 32), strings.Repeat("{a=", 32) + "1" + strings.Repeat("}", 32)},
}

func TestForms(t *testing.T) {
	for _, c := range forms {
		if got, err := yamlfile.Parse([]byte(c.source)); err != nil || render(got...) != c.want {
			t.Errorf("%q: got %s, %v; want %s", c.source, render(got...), err, c.want)
		}
	}
}

func lines(n int, line func(i int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(line(i) + "\n")
	}
	return b.String()
}

func TestRefusalsUseBoundedMemory(t *testing.T) {
	const deep = "nested deeper than 32 levels"
	for _, c := range []struct{ source, want string }{
		{"a: {b: ${env:X}}", "1:8: ${...} must be quoted"},
		{"a: [x-${env:X}]", "1:5: ${...} must be quoted"},
		{"a: &x [*x]", "1:8: this alias has no anchor"},
		{"a:\n-\nb: 1", "2:1: the list item is empty"},
		{"<<: 1", `"<<" needs a mapping`},
		{"x: 1\n---\na: 1\n'a': 2", `4:1: key "a" is already set on line 3`},
		{"a: 1\nb: caf\xe9", "2:1: the file is not UTF-8"},
		{"\xff\xfea\x00:", "not valid UTF-16"},
		{"  a: 1\nb: 2", "2:1: not valid YAML"},
		{strings.Repeat("#", yamlfile.MaxBytes+1), "larger than 262144 bytes"},
		{strings.Repeat("---\n", 60_000), "more than 512 documents"},
		{"[" + strings.Repeat("a,", 100_000), "more than 20000 tokens"},
		{strings.Repeat("[", yamlfile.MaxBytes), deep},
		{strings.Repeat("{", yamlfile.MaxBytes), deep},
		{strings.Repeat("- ", 100_000), deep},
		{strings.Repeat("- &a ", 5_000), deep},
		{strings.Repeat("a: ", 50_000), deep},
		{lines(600, func(i int) string { return strings.Repeat(" ", i) + "a:" }), deep},
		{"- &0 x\n" + lines(40, func(i int) string { return fmt.Sprintf("- &%d [*%d]", i+1, i) }), deep},
		{"- &0 x\n" + lines(30, func(i int) string { return fmt.Sprintf("- &%d [*%d, *%[2]d]", i+1, i) }), "aliases expand to more"},
		{strings.Repeat("k", 100_000) + ": [" + strings.Repeat("a,", 9_000) + "]", "longer than 1024 bytes"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := yamlfile.Parse([]byte(c.source))
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.40q: got %v, want %s", c.source, err, c.want)
		}
		if mib := (after.TotalAlloc - before.TotalAlloc) >> 20; mib > 100 {
			t.Errorf("%.40q: allocated %d MiB", c.source, mib)
		}
	}
}

func TestPastedTextGetsAHint(t *testing.T) {
	for source, want := range map[string]string{
		"---\na:\u00a01\nb: 2": "line 2 has a no-break space", "a:\n\tb: 1": "line 2 starts with a tab", "```yaml\na: 1": "code fence",
	} {
		_, err := yamlfile.Parse([]byte(source))
		if bad, ok := errors.AsType[*yamlfile.Error](err); !ok || !strings.Contains(bad.Hint, want) {
			t.Errorf("%q: got %#v, want %s", source, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range forms {
		f.Add([]byte(c.source))
	}
	f.Fuzz(func(t *testing.T, source []byte) {
		documents, err := yamlfile.Parse(source)
		if bad, ok := errors.AsType[*yamlfile.Error](err); err != nil && (!ok || bad.Line < 1 || bad.Column < 1) {
			t.Errorf("error without a position: %v", err)
		}
		if n := len(render(documents...)); n > 4*yamlfile.MaxBytes {
			t.Errorf("expanded to %d bytes", n)
		}
	})
}
