package corpus

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
)

const generatedExpressions = 60 // for each table

// operands are the fields a and b, which are doubles if the format has types, the integer i and the
// text s.
var operands = [][4]string{
	{"7", "2", "3", "7"}, {"204", "100", "200", "200"}, {"-9", "4", "-1", "x"}, {"2.5", "0.5", "10", "2.5"},
	{"3000000", "1.5", "0", ""}, {"6", "0", "9007199254740993", "true"},
}

// tables returns the operands in each format.
func tables() []Case {
	plain := Case{name: "json", topic: settings{}}
	csv := Case{name: "csv", header: "row,a,b,i,s", topic: settings{"columns": settings{"a": "number", "b": "number", "i": "number"}}}
	avro := Case{name: "avro", topic: settings{"format": "avro"}, schema: avroRecord("R", `a "double"`, `b "double"`, `i "long"`, `s "string"`)}
	for n, o := range operands {
		a, _ := strconv.ParseFloat(o[0], 64)
		b, _ := strconv.ParseFloat(o[1], 64)
		i, _ := strconv.ParseInt(o[2], 10, 64)
		plain.rows = append(plain.rows, fmt.Sprintf(`{"a":%s,"b":%s,"i":%s,"s":%q}`, o[0], o[1], o[2], o[3]))
		csv.rows = append(csv.rows, rowName(n)+","+strings.Join(o[:], ","))
		avro.rows = append(avro.rows, double(a)+double(b)+avroLong(i)+avroString(o[3]))
	}
	plain.rows = append(plain.rows, `{"a":"5","b":5,"i":null,"s":200}`, `{"a":3.0,"b":1e2,"i":18446744073709551615,"s":true}`)
	csv.rows = append(csv.rows, rowName(len(operands))+",,3.00,N/A,null")
	return []Case{plain, csv, avro}
}

// with returns a copy of a case that has an expression, given as "setting: source".
func (c *Case) with(line string) Case {
	setting, source, _ := strings.Cut(line, ": ")
	next := *c
	next.name, next.topic, next.showsTime = c.name+" "+line, settings{"key": `"k"`}, setting == "eventTime"
	maps.Copy(next.topic, c.topic)
	next.topic[setting] = source
	return next
}

func (c *Case) withEach(lines string) (all []Case) {
	for line := range strings.SplitSeq(lines, "\n") {
		all = append(all, c.with(line))
	}
	return all
}

const writtenExpressions = `filter: value.a / 100 == 2
filter: int(value.a) / 100 == 2
filter: double(value.a) / double(value.b) > 3.0
filter: value.a != "" && value.a != null
filter: value.a in ["", null]
filter: value.s == 200
filter: value.s != value.i
filter: value.s != true
filter: [value.s] == [value.i]
filter: type(value.a) == int
key: value.s == 200 ? "ok" : value.s == "200" ? "ok" : "bad"
key: value.a / 10
key: value.a / value.b * value.b
key: "b" + string(value.a / value.b)
key: "%d".format([value.a / 2])
key: "%s-%s".format([value.a, value.i])
key: "%.2f".format([value.b])
key: ["x", "y"][value.a / 4 % 2]
key: string(value.?c.orValue(value.a))
key: string(timestamp(value.a / 2))
eventTime: value.a / value.b * 1000`

func expressionCases() (all []Case) {
	r := seeded(1)
	for _, table := range tables() {
		all = append(all, table.withEach(writtenExpressions)...)
		for range generatedExpressions {
			all = append(all, table.with(pick(r, "filter: "+r.condition(2), "filter: "+r.condition(1), "key: "+r.number(2), "key: "+r.text(2), "eventTime: "+r.number(1))))
		}
	}
	times := Case{name: "times", rows: strings.Split(`0|1000|20240501|631152000|1500000000|1500000000.5|1714557600123|20240501100000|1714557600123456|-1|-0.5|`+
		`"1714557600123"|"+171455760012"|"1714557600"|"2024-05-01"|"2024-05-01T10:00"|"2024-05-01 9:00:00"|"2024-05-01 10:00:00,5"|"2024-05-01 10:00:00+02"|`+
		`"2024-05-01T10:00:00.123456789-0130"|"2024-05-01 10:00:00 +0200"|"2024-05-01 10:00:00 UTC"|"2024-05-01 10:00:00Z"|"20240501T100000Z"`, "|")}
	digits := Case{name: "digits", rows: strings.Fields(`0.10000000000000001 1.50 1e3 -0 9007199254740993 9007199254740993.0 89490200001234567891`)}
	all = append(all, times.withEach("eventTime: value\neventTime: timestamp(value)\neventTime: value * 1000")...)
	return append(all, digits.withEach("key: value\nkey: string(value)\nkey: int(value)\nfilter: value == 0.1\nfilter: value >= 9007199254740992.0")...)
}

// number returns an expression of type dyn or int, so that every release compiles its combinations.
func (r random) number(depth int) string {
	if depth == 0 {
		return pick(r, "value.a", "value.a", "value.b", "value.i")
	}
	a, b := r.number(depth-1), pick(r, r.number(0), r.number(0), "2", "10", "100", "dyn(0.5)")
	arithmetic := "(" + a + pick(r, " + ", " - ", " * ", " / ", " / ", " % ") + b + ")"
	return pick(r, arithmetic, arithmetic, arithmetic, a, "int("+a+")", "(-"+a+")", "dyn(double("+a+") / 4.0)", "size("+r.text(depth-1)+")")
}

func (r random) text(depth int) string {
	if depth == 0 {
		return "value.s"
	}
	a, n := r.text(depth-1), "string("+r.number(depth)+")"
	return pick(r, n, n, "("+a+` + "/" + `+n+")", a+".upperAscii()", a+`.split(".")[0]`, a+`.replace("0", "")`, "("+r.condition(depth-1)+" ? "+a+` : "no")`)
}

func (r random) condition(depth int) string {
	if depth == 0 {
		return pick(r, "value.s != "+r.number(0), r.number(0)+" in [7, 2.5, 200]", r.number(0)+" != null", `value.s.matches("^[0-9]+$")`, "has(value.c)")
	}
	a := r.condition(depth - 1)
	comparison := r.number(depth) + pick(r, " == ", " != ", " < ", " >= ") + pick(r, "2", "3", "0", r.number(0))
	return pick(r, comparison, comparison, "!("+a+")", "("+a+pick(r, " && ", " || ")+comparison+")", "[value.a, value.b].exists(x, x > "+r.number(1)+")")
}
