package jaas_test

import (
	"strings"
	"testing"

	"github.com/weir-run/weir/functions/internal/jaas"
)

var passwords = []struct{ line, want string }{
	{`a.B required password="x";`, "x"},
	{`a.B OPTIONAL password = 'x"y' ;`, `x"y`},
	{`a.B required password=1x-$_.é;`, "1x-$_.é"},
	{`a.B required password="a;b=c//d";`, "a;b=c//d"},
	{`a.B required password="\"\\\t\101\q";`, "\"\\\tAq"},
	{`a.B required password=a "password"="b"user="";`, "b"},
	{"/* password=a; */ a.B // it's\n\trequisite\r\n password=x; // end", "x"},
	{`a.B required \ user="u", password="x"`, "x"},
	{`a.B required password=${file:/run/a};`, "${file:/run/a}"},
}

func TestSpellings(t *testing.T) {
	for _, c := range passwords {
		if got, err := jaas.Parse(c.line); err != nil || got.Class != "a.B" || got.Options["password"] != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.line, got, err, c.want)
		}
	}
}

func TestErrorsQuoteNothing(t *testing.T) {
	for _, line := range []string{
		"", "hush", "a.B hush;", "a.B required hush;", "a.B required hush=;", `a.B required password="hush;`,
		"a.B required password=a/hush;", "a.B required password=a;hush;", "a.B required; hush required;",
	} {
		if _, err := jaas.Parse(line); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func FuzzQuotedValue(f *testing.F) {
	for _, c := range passwords {
		f.Add(c.line)
	}
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`)
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = jaas.Parse(text) // must not panic
		if got, err := jaas.Parse(`a.B required p="` + quote.Replace(text) + `";`); err != nil || got.Options["p"] != text {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
