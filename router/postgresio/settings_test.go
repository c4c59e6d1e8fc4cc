//go:build postgres && postgres18

package postgresio_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

func TestTemporalKey(t *testing.T) {
	s := newSchema(t, "CREATE EXTENSION btree_gist; CREATE TABLE t (room int, during daterange, guest text, PRIMARY KEY (room, during WITHOUT OVERLAPS))")
	_, err := s.check("t", "")
	must(t, err)
	k, stay := s.sink(""), `"[2027-01-01,2027-01-05)"`
	k.publish(`[1,`+stay+`] => {"guest":"x"}`, `[1,`+stay+`] => {"guest":"y"}`, `[1,"[2027-01-02,)"] => {}`, `[2,`+stay+`] => {}`, `[2,`+stay+`] => `)
	k.want("SELECT room, guest FROM t", "1|y")
	k.wantRefusals("exclusion")
}

func TestTimeoutsOfTheServerAreOverridden(t *testing.T) {
	for _, setting := range []string{"statement_timeout", "transaction_timeout"} {
		t.Run(setting, func(t *testing.T) {
			s := newSchema(t, "CREATE TABLE t (n int CHECK (pg_sleep(0.4) IS NOT NULL)); GRANT ALL ON t TO ME; GRANT ALL ON SCHEMA ME TO ME")
			s.query("ALTER ROLE ME SET " + setting + " = 300")
			must(t, <-s.asRole().sink("").start(`{"n":1}`))
			s.want("TABLE t", "1")
		})
	}
}

func TestMoneyInAGermanLocale(t *testing.T) {
	locales := filepath.Join(server.Dir, "locales")
	must(t, os.Mkdir(locales, 0o755))
	if out, err := exec.Command("localedef", "-i", "de_DE@euro", "-f", "ISO-8859-15", filepath.Join(locales, "de_DE")).CombinedOutput(); err != nil {
		t.Fatalf("cannot build the locale (apt install locales): %v: %s", err, out)
	}
	t.Setenv("LOCPATH", locales)
	must(t, server.Kill())
	must(t, server.Restart(t.Context()))
	k := newSchema(t, "CREATE TABLE t (m money, a money[]); ALTER ROLE ME SUPERUSER; ALTER ROLE ME SET lc_monetary = 'de_DE'").asRole().sink("")
	k.publish(slices.Repeat([]string{`{"m":12.5,"a":["59.70"]}`}, 300)...)
	k.publish(`{"m":1.005}`, `{"m":"12,50 €","a":["59,70 €"]}`)
	k.want("SELECT DISTINCT m::numeric, a::numeric[] FROM t", "12.50|{59.70}")
	k.wantRefusals("rounded")
}
