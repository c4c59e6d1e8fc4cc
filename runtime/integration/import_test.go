package integration_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
)

var depot = functions.TypeName{Namespace: "t", Name: "depot"}

// depots has a state of each type. A message is written to those that can hold any bytes.
var depots = runtimetest.Module{{Type: "t/depot", States: []string{
	"s:string", "j:json", "b:bytes", "n:int64", "m:map[string]string", "l:list[string]", "by:map[int64]json", "sum:sum[int64]",
}, Run: func(c *runtimetest.Call) error {
	for i := range 3 {
		c.Set(i, c.Value)
	}
	c.SetInt(3, 1<<63-1)
	number := functions.MapNumber(-1 << 63)
	c.SetEntry(0, string(c.Value), c.Value)
	c.SetEntry(1, "", c.Value)
	c.SetEntry(2, string(number[:]), c.Value)
	c.SetEntry(3, "", number[:])
	return nil
}}}

func importFrom(t *testing.T, c *runtimetest.Cluster, function functions.TypeName, parts ...io.Reader) (jobmanager.KeyChanges, error) {
	return c.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: function}, io.MultiReader(parts...), jobmanager.FileOptions{})
}

func mustImport(t *testing.T, c *runtimetest.Cluster, function functions.TypeName, file string) jobmanager.KeyChanges {
	t.Helper()
	changes, err := importFrom(t, c, function, strings.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func exportOf(t *testing.T, c *runtimetest.Cluster, function functions.TypeName) string {
	t.Helper()
	var file strings.Builder
	out := json.NewEncoder(&file)
	out.SetEscapeHTML(false)
	if err := c.Jobs.EachKey(t.Context(), "job", function, jobmanager.KeyRange{Values: true}, func(k jobmanager.KeyView) bool { return out.Encode(k) == nil }); err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func expectReply(t *testing.T, c *runtimetest.Cluster, function, key, message, want string) {
	t.Helper()
	if got := c.Call(function, key, message); string(got.Body) != want || got.Problem != nil {
		t.Errorf("%s %q: got %.200q, %v; want %.200q", key, message, got.Body, got.Problem, want)
	}
}

func inBubble(t *testing.T, module runtimetest.Module, test func(*testing.T, *runtimetest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, module)
		defer c.Stop()
		c.Deploy(c.Job("job", "v1", 2))
		test(t, c)
	})
}

func TestImportOfAnExportRestoresEveryByte(t *testing.T) {
	inBubble(t, depots, func(t *testing.T, c *runtimetest.Cluster) {
		values := []string{"null", "\xff\x00", "\"\xff\"", `{"a": 1.0}`, `{"<":[12345678901234567890123,"}\"\\"]}`, "\"\u2028\uFFFD\"", `"\ud800"`, " ", ""}
		for _, v := range values {
			c.Call("t/depot", "k"+v, v)
		}
		file := strings.ReplaceAll(exportOf(t, c, depot), "\u2028", `\u2028`) // as the API does
		if _, err := c.Jobs.CreateSavepoint(t.Context(), "job", "before"); err != nil {
			t.Fatal(err)
		}
		for _, v := range values {
			c.Call("t/depot", "k"+v, "1")
		}
		if got := mustImport(t, c, depot, file); got.Keys != 9 || got.Removed < 18 {
			t.Errorf("import: %+v", got)
		}
		err := c.Jobs.DiffState(t.Context(), "job", "before", "", func(d jobmanager.ValueDiff) bool {
			t.Errorf("differs: %+v", d)
			return true
		})
		if got := mustImport(t, c, depot, file); err != nil || len(got.Differences) > 0 || got.Bytes != 0 {
			t.Errorf("repeated: %+v, %v", got, err)
		}
	})
}

func TestImportedCollectionsCanBeUsed(t *testing.T) {
	onEveryBackend(t, slices.Concat(shelves, lines), func(t *testing.T, c *backed) {
		c.Deploy(c.Job("job", "v1", 2))
		c.Call("t/shelf", "ann", shelfKeys("0+%05d=old", 0, 2000, 1)+" 1+kept=1")
		c.Call("t/line", "ann", "+x +y +z -")
		mustImport(t, c.Cluster, shelf, `{"key":"ann","first":{`+strings.ReplaceAll(shelfKeys(`"%05d":"x"`, 0, 1500, 2), " ", ",")+"}}")
		mustImport(t, c.Cluster, line, "key,waiting\nann,\"[\"\"a\"\"]\"")
		expectReply(t, c.Cluster, "t/line", "ann", "+b ?", "2[a b]b")
		expectShelf(t, c.Cluster, 1500, 2)
		expectReply(t, c.Cluster, "t/shelf", "ann", shelfKeys("0+%05d=x", 1, 1500, 2)+" 1", "{kept=1}")
		c.Crash()
		c.Start()
		running(t, c.Cluster, "job")
		expectShelf(t, c.Cluster, 1500, 1)
	})
}

func TestImportNamesThePlaceOfAnErrorAndChangesNothing(t *testing.T) {
	inBubble(t, depots, func(t *testing.T, c *runtimetest.Cluster) {
		const good = `{"key":"a","n":1}` + "\n"
		for file, want := range map[string]string{
			good + `{"key":"b","n":9223372036854775808}`:                `line 2, column 16: state "n"`,
			good + `{"key":"b","l":["x",2]}`:                            `line 2, column 21: state "l"`,
			good + `{"key":"b","nn":1}`:                                 `line 2, column 17: t/depot has no state "nn"`,
			good + "\n" + good:                                          `line 3, column 8: key "a" is also on line 1`,
			good + `{"key":"b",}`:                                       "line 2, column 12: invalid character",
			`{"key":null}`:                                              "the key must be",
			`{"key":""}`:                                                "the key has 0 bytes",
			`{"key":"a","n":1,"n":2}`:                                   `"n" twice`,
			`{"key":"a","s":"\ud800"}`:                                  "Unicode",
			`{"key":"a","m":{"x":"1","x":"2"}}`:                         `map key "x" twice`,
			`{"key":"a","by":{"1":1,"01":2}}`:                           `map key "1" twice`,
			`{"key":"a","keyBytes":"/w==","states":{}}`:                 "differs from keyBytes",
			`{"key":"a","states":{"s":"edited"},"stored":{"s":"/w=="}}`: "differs from its bytes",
			"key,s,n\na,\"x\ny\",1\n\nb,x,1.5":                          `line 5, column 3: state "n"`,
			"key,s\na,\"x\nb,y":                                         "line 2, column 2: a quote",
			"key,n\na,1,000":                                            "line 2, column 3: the row has 3 cells",
			"key,s\na,caf\xe9":                                          "UTF-8",
			"id,n\na,1":                                                 "--key-field",
		} {
			_, err := importFrom(t, c, depot, strings.NewReader(file))
			refused(t, err, "import-invalid", want)
		}
		if _, err := importFrom(t, c, depot, strings.NewReader("key,n\na,1\nb,2"), iotest.ErrReader(io.ErrUnexpectedEOF)); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("interrupted: %v", err)
		}
		if _, err := c.Jobs.SetQuota(t.Context(), c.Job("job", "v1", 2).Namespace, functions.Quota{State: 1000}); err != nil {
			t.Fatal(err)
		}
		_, err := importFrom(t, c, depot, strings.NewReader("key,s\na,"+strings.Repeat("x", 1000)))
		refused(t, err, "quota-exceeded")
		if got := exportOf(t, c, depot); got != "" {
			t.Errorf("state: %s", got)
		}
	})
}

func TestImportReadsDialectsAlike(t *testing.T) {
	inBubble(t, depots, func(t *testing.T, c *runtimetest.Cluster) {
		for _, file := range []string{
			"key,n,s,b\n7,-3,\" a,b\",\n",
			"\uFEFFsep=;\r\nkey;n;s;b;\r\n;;;;\r\n7 ; -3; \" a,b\";;\r\n",
			"KEY\nKey;N;S;b\n7;-3;\" a,b\";\n",
			"key\tb\tn\ts\r7\t\t-3\t\" a,b\"",
			"\uFEFF" + ` { "key" : 7, "n": "-3", "s": "\u0020a,b", "b": null }` + "\r\n\r\n",
		} {
			mustImport(t, c, depot, `{"key":"7","states":{"b":"AA==","j":1}}`)
			_, err := importFrom(t, c, depot, iotest.OneByteReader(strings.NewReader(file)))
			if got := exportOf(t, c, depot); err != nil || got != `{"key":"7","states":{"j":1,"n":-3,"s":" a,b"}}`+"\n" {
				t.Errorf("%q: %s, %v", file, got, err)
			}
		}
	})
}

func TestImportMatchesLetterCaseOnlyIfOneNameFits(t *testing.T) {
	module := runtimetest.Module{{Type: "t/depot", States: []string{"id:int64", "ID:int64", "note:string"}, Run: func(*runtimetest.Call) error { return nil }}}
	inBubble(t, module, func(t *testing.T, c *runtimetest.Cluster) {
		for file, want := range map[string]string{
			"Key,ID,NOTE,Secret\na,1,x,s\nTotal,2,y,s\n\n": "{3 key Total, ID 2, note y}",
			"key,note\na," + strings.Repeat("x", 400):      "xxx...}",
			"key,Id\na,1":          `line 2, column 2: "Id" could be "ID" or "id"`,
			"Key,KEY,id\na,b,1":    `the row has "key" twice, once as "KEY"`,
			"key,note,Note\na,b,c": `the row has "note" twice, once as "Note"`,
		} {
			changes, err := c.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: depot, DryRun: true}, strings.NewReader(file), jobmanager.FileOptions{Ignore: []string{"secret"}})
			if got := fmt.Sprint(changes.LastRow, err); !strings.Contains(got, want) {
				t.Errorf("%.60q: got %s, want %s", file, got, want)
			}
		}
	})
}

// midway is an empty part of a file that has an effect when it is read.
type midway func()

func (m midway) Read([]byte) (int, error) {
	m()
	return 0, io.EOF
}

func TestImportDuringADeployment(t *testing.T) {
	inBubble(t, numbered, func(t *testing.T, c *runtimetest.Cluster) {
		c.Modules["same"], c.Modules["v2"] = numbered, worded
		during := func(version, file string) error {
			_, err := importFrom(t, c, account, strings.NewReader(file), midway(sync.OnceFunc(func() { c.Deploy(c.Job("job", version, 3)) })))
			return err
		}
		if err := during("same", "key,n\nann,5\nbob,6\n"); err != nil {
			t.Fatal(err)
		}
		refused(t, during("v2", "key,n\nann,9\n"), "deploy-in-progress")
		mustImport(t, c, account, "key,n\nbob,new")
		expectReply(t, c, "t/account", "ann", "", "n5")
		expectReply(t, c, "t/account", "bob", "", "new")
	})
}

func TestImportLargerThanItsBuffer(t *testing.T) {
	inBubble(t, shelves, func(t *testing.T, c *runtimetest.Cluster) {
		var file []io.Reader
		filler := strings.Repeat("x", 64<<10)
		for i := range 600 {
			file = append(file, strings.NewReader(fmt.Sprintf(`{"key":%d,"first":{"n":"%[1]d","filler":"%s"}}`+"\n", i, filler)))
		}
		if got, err := importFrom(t, c, shelf, file...); err != nil || got.Added != 1200 {
			t.Fatalf("added %d, %v", got.Added, err)
		}
		for _, key := range []string{"0", "300", "599"} {
			expectReply(t, c, "t/shelf", key, "0?n", key)
		}
	})
}

func TestImportOfARemoteFunction(t *testing.T) {
	withRemote(t, 1, "", func(t *testing.T, w *remoteWorld) {
		w.Call("t/a", "ann", "mark")
		time.Sleep(time.Second)
		file, other := exportOf(t, w.Cluster, remoteA), functions.TypeName{Namespace: "t", Name: "b"}
		mustImport(t, w.Cluster, other, file)
		if got := exportOf(t, w.Cluster, other); got != file || !strings.Contains(got, `"expires"`) {
			t.Errorf("got %s, want %s", got, file)
		}
		_, err := importFrom(t, w.Cluster, other, strings.NewReader("key,count\nann,41"))
		refused(t, err, "import-invalid", "--type count=")
		changes, err := w.Jobs.ImportState(t.Context(), jobmanager.KeyEdit{Job: "job", Function: other}, strings.NewReader("key,count\nann,41"),
			jobmanager.FileOptions{Types: map[string]string{"count": "io.statefun.types/long"}})
		w.Call("t/b", "ann", "count")
		time.Sleep(time.Second)
		if got := exportOf(t, w.Cluster, other); err != nil || !strings.Contains(got, `{"count":42}`) {
			t.Errorf("got %s, %v", got, err)
		}
		mustRestoreKeys(t, w.Cluster, other, changes.Undo, "ann")
		if got := exportOf(t, w.Cluster, other); got != file {
			t.Errorf("after the undo: %s", got)
		}
	})
}

func TestImportStartsTheTimeToLiveAndRestoreKeepsIt(t *testing.T) {
	inBubble(t, expiring(shelves, time.Hour.Milliseconds(), "first", "second"), func(t *testing.T, c *runtimetest.Cluster) {
		const entries = 9000 // for an index with 2 levels of branches
		mustImport(t, c, shelf, `{"key":"ann","second":{"a":"1"},"first":{`+strings.ReplaceAll(shelfKeys(`"%05d":"x"`, 0, entries, 1), " ", ",")+"}}")
		time.Sleep(59 * time.Minute)
		mustRestoreKeys(t, c, shelf, mustImport(t, c, shelf, `{"key":"ann","states":{}}`).Undo, "ann")
		expectShelf(t, c, entries, 1)
		expectReply(t, c, "t/shelf", "ann", "0+b=2 1", "{a=1}")
		time.Sleep(2 * time.Minute)
		expectReply(t, c, "t/shelf", "ann", "0 1", "{b=2} {}")
	})
}
