package corpus

import (
	"fmt"
	"strings"
)

const generatedFiles = 16

func csvCase(name, delimiter string, rows ...[]string) Case {
	c := Case{
		name: "file " + name, header: strings.Join([]string{"row", "n", "s"}, delimiter), showsValue: true,
		topic: settings{"key": `"k"`, "columns": settings{"n": "number"}},
	}
	for i, cells := range rows {
		c.rows = append(c.rows, rowName(i)+delimiter+strings.Join(cells, delimiter))
	}
	return c
}

func csvCases() []Case {
	all := []Case{
		csvCase("both marks", "\t", []string{"2,5", ""}, []string{"3.5", ""}, []string{"4.5", ""}, []string{"1.250", ""}),
		csvCase("thousands", "\t", []string{"2,5", ""}, []string{"1.250", ""}, []string{"1,250", ""}),
		csvCase("widths", ",", []string{"1"}, []string{"1", "a", ""}, []string{"1", "a", "b"}, []string{"1", `"a"b`}),
	}
	r := seeded(2)
	for i := range generatedFiles {
		numbers := pick(r, []string{"2.50", `"1,234.5"`, "1.250", ".5", "1.5E3"}, []string{`"2,50"`, `"1.234,5"`, `"1 234,5"`, "1.000.000"})
		numbers = append(numbers, "007", "(12)", "12-", "", "NULL", "1'000", "$3", " 4 ")
		var rows [][]string
		for range 5 {
			rows = append(rows, []string{pick(r, numbers...), pick(r, "a", " a ", `" a "`, `"a""b"`, `5" disk`, "\"a\r\nb\"", "é", "caf\xe9", "", `a\b`) + pick(r, "", "", "\r", "\n")})
		}
		c := csvCase(fmt.Sprint(i), pick(r, ",", ";", "\t", "|"), rows...)
		c.header = pick(r, "", "", "\uFEFF", "Report\n\n") + c.header
		all = append(all, c)
	}
	return all
}

func envelopeCases() []Case {
	format := func(name string, keys []string, rows ...string) Case {
		return Case{name: "format " + name, topic: settings{"format": name}, rows: rows, keys: keys, showsValue: true, showsTime: true}
	}
	const event, change = `{"specversion":"1.0","id":"1","source":"s","type":"t"`, `{"op":"c","source":{"ts_ms":5}}`
	all := []Case{
		format("json", nil, `{ "a": 1.0 }`, "\uFEFF1", "", "{", "\"\xff\""),
		format("text", nil, "a", "", "\xff"),
		format("cloudevents", []string{"k", "k", "", "k", "k"}, event+`,"data":{"a":1},"time":"2024-05-01T10:00:00Z"}`, event+`,"data_base64":"AP8="}`,
			event+`,"subject":"x","datacontenttype":"text/plain","data":"a"}`, event+"}", "{}"),
		format("debezium", []string{`{"id":7}`, `{"b":1,"a":"x"}`, `{"schema":{},"payload":{"id":7}}`, "text", `{"id":1.50}`, `"k"`},
			change, change, `{"schema":null,"payload":`+change+"}", change, change, "{}"),
	}
	for _, column := range [][2]string{{"", ""}, {"double", ""}, {"int32", "Date"}, {"int64", "Timestamp"}, {"int32", "Time"}} {
		c := Case{name: "debezium(" + column[0] + column[1] + ")", topic: settings{"format": "debezium"}, keys: []string{"1", "1", "1"}}
		for _, n := range []string{"19845", "36000000", "1714557600123"} {
			row := `{"op":"c","after":{"c":` + n + `}}`
			if column[0] != "" {
				field := fmt.Sprintf(`{"field":"c","type":%q,"name":"io.debezium.time.%s"}`, column[0], column[1])
				row = `{"schema":{"type":"struct","fields":[{"field":"after","type":"struct","fields":[` + field + `]}]},"payload":` + row + "}"
			}
			c.rows = append(c.rows, row)
		}
		all = append(all, c.withEach("eventTime: value.after.c\neventTime: value.after.c * 1000\nkey: value.after.c / 2")...)
	}
	return all
}
