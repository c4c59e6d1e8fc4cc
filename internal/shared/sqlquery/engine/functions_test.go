package engine_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/shared/sqlquery"
)

const payments = `WITH p(amount) AS (SELECT value ->> 'amount' FROM json_each('[{"amount":"9.99"},{"amount":"250.00"},{},{"amount":"-0.09"}]')) SELECT `

func TestDecimalAndStatisticalFunctions(t *testing.T) {
	f := newFixture()
	for query, want := range map[string]string{
		`amount FROM p WHERE decimal_cmp(amount, 100) > 0`:                                                                `[["250.00"]]`,
		`amount FROM p WHERE CAST(amount AS REAL) > 100`:                                                                  `[["250.00"]]`,
		`amount FROM p ORDER BY amount COLLATE decimal DESC`:                                                              `[["250.00"],["9.99"],["-0.09"],[null]]`,
		`decimal_sum(amount), median(amount), max(amount COLLATE decimal) FROM p`:                                         `[["259.90",9.99,"250.00"]]`,
		`decimal_sum(amount), median(amount), stddev(amount) FROM p WHERE 0`:                                              `[[null,null,null]]`,
		`decimal_sum(amount) OVER (ROWS 1 PRECEDING) FROM p`:                                                              `[["9.99"],["259.99"],["250.00"],["-0.09"]]`,
		`decimal_sum(value) FROM json_each('[1,2,3,4]') GROUP BY value % 2`:                                               `[["6"],["4"]]`,
		`median(value) OVER w, stddev(value) OVER w = 0.5 FROM json_each('[9.5,1.5,1,2]') WINDOW w AS (ROWS 2 PRECEDING)`: `[[9.5,null],[5.5,0],[1.5,0],[1.5,1]]`,
		`stddev(value + 9000000000000000000) = 1 FROM json_each('[1,2,3]')`:                                               `[[1]]`,
		`decimal_add(0.1, 0.2), decimal_sub('1e20', '.01'), decimal_mul('1.10', '010'), decimal_add(1, NULL)`:             `[["0.3","99999999999999999999.99","11.00",null]]`,
		`decimal_cmp('0.10000000000000000001', 0.1), decimal_cmp('-0', '0.0')`:                                            `[[1,0]]`,
		`count(*) FROM a WHERE key = '42' COLLATE decimal`:                                                                `[[5]]`,
		`count(*) FROM a x JOIN a y ON x.key = y.key COLLATE decimal`:                                                     `[[73]]`,
		`key FROM a WHERE key REGEXP '^A.+$'`:                                                                             `[["Ann"]]`,
	} {
		result, err := f.run(t.Context(), sqlquery.Query{SQL: payments + query})
		if err != nil {
			t.Errorf("%s: %v", query, err)
		} else if string(result.Rows) != want {
			t.Errorf("%s: got %s, want %s", query, result.Rows, want)
		}
	}
}

func TestFunctionsRefuseBadInput(t *testing.T) {
	f := newFixture()
	f.limits.Memory = 4 << 20
	for query, want := range map[string]string{
		`decimal_sum('1,50')`:               `decimal_sum: "1,50" is not a number`,
		`median('')`:                        "is not a number",
		`decimal_add('1/3', 1)`:             "is not a number",
		`decimal_mul(1, '1e999999999')`:     "is not a number",
		`'a' REGEXP '('`:                    "missing closing )",
		`median(a.n) FROM a, a b, a c, a d`: "MiB of memory",
	} {
		if _, err := f.run(t.Context(), sqlquery.Query{SQL: payments + query}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", query, err, want)
		}
	}
}

func TestComparingDecimalStringsWarns(t *testing.T) {
	f := newFixture()
	f.rows["a"] = []row{{"1", 1, `{"amount": "9.50","code":"007","count":3,"day":"2026-01-02","tax":{"due":"-1"}}`}, {"2", 2, `{"amount":"250.00"}`}}
	f.rows["b"] = []row{{"1", 1, `"9.50"`}, {"2", 2, `"250.00"`}}
	for want, queries := range map[string][]string{
		`member "amount" has strings such as "9.50"`: {
			`key, doc ->> 'amount' AS amount FROM a WHERE amount > 100 ORDER BY amount DESC`,
			`key FROM a WHERE 100 <= a.doc->>'$.amount'`,
			`key FROM a WHERE doc ->> 'amount' = 9.5`,
			`key FROM a WHERE json_extract(doc, '$.amount') NOT BETWEEN 1 AND 10`,
			`key, doc ->> 'amount' FROM a ORDER BY 2`,
			`MAX(x) FROM (SELECT coalesce(doc ->> 'amount', 0) x FROM a)`,
			`key FROM a WHERE (doc ->> 'amount') COLLATE decimal > 100`,
		},
		`member "due"`: {`min(doc -> 'tax' ->> 'due') FROM a`, `min(doc ->> '$.tax.due') FROM a`},
		`column "doc" of "b"`: {
			`* FROM b ORDER BY n, "Doc" DESC`, `rank() OVER (ORDER BY doc) FROM b`, `1 FROM b x JOIN b y ON x.doc < y.doc`,
			`max(doc) AS doc FROM b`, `CAST(doc AS REAL) AS doc FROM b WHERE doc > 100`,
		},
		`decimal_sum returns text`: {`decimal_sum(doc) AS total FROM b GROUP BY key HAVING total > 100`},
		``: {
			`doc ->> 'amount' FROM a WHERE doc ->> 'count' > 1 ORDER BY key, doc ->> 'code', doc ->> 'day'`,
			`CAST(doc AS REAL) AS doc FROM b ORDER BY doc`,
			`max(doc COLLATE decimal), min(doc COLLATE binary) FROM b WHERE decimal_cmp(doc, 1) > 0 AND doc * 1 > 1`,
			`doc, 'doc > 1' FROM b WHERE doc = '9.50' OR doc > '1' COLLATE decimal GROUP BY doc -- ORDER BY doc`,
		},
	} {
		for _, query := range queries {
			result, err := f.run(t.Context(), sqlquery.Query{SQL: "SELECT " + query})
			check(t, err)
			if len(result.Warnings) != min(len(want), 1) || !strings.Contains(fmt.Sprint(result.Warnings), want) {
				t.Errorf("%s: got %q, want %q", query, result.Warnings, want)
			}
		}
	}
}
