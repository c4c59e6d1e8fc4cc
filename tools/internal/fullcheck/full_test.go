//go:build linux

package fullcheck

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// clone is a repository with .ci/full, whose shards only print that they ran.
type clone struct {
	*testing.T
	dir string
}

func newClone(t *testing.T, shards string) clone {
	t.Parallel()
	script, err := os.ReadFile("../../../.ci/full")
	if err != nil {
		t.Fatal(err)
	}
	c := clone{t, t.TempDir()}
	for name, text := range map[string]string{
		".ci/full":       string(script),
		".ci/shards.txt": "# name minutes needs reads command\n\n" + shards,
		".ci/machine.sh": `install_tools() { :; }; has() { [ -e ".git/$1" ]; }`,
		"Makefile":       "SEEDS ?= 10000\n",
	} {
		if err := errors.Join(os.MkdirAll(c.dir+"/.ci", 0o755), os.WriteFile(c.dir+"/"+name, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	c.commit("git init -q && mkdir -p docs a/testdata && touch main.go docs/a.md docs/b.md docs/errors.yaml a/testdata/input.md")
	return c
}

func (c clone) command(script string) *exec.Cmd {
	cmd := exec.Command("bash", "-c", script)
	cmd.Dir, cmd.Env = c.dir, []string{"PATH=" + os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1"}
	return cmd
}

// want runs a script, and checks its exit code, the shards that ran, and parts of its output.
func (c clone) want(script string, code int, shards string, parts ...string) {
	c.Helper()
	cmd := c.command(script)
	out, _ := cmd.CombinedOutput()
	var ran []string
	for _, match := range regexp.MustCompile(`(?m)^ran (.*)`).FindAllStringSubmatch(string(out), -1) {
		ran = append(ran, match[1])
	}
	text := strings.Join(strings.Fields(string(out)), " ")
	if cmd.ProcessState.ExitCode() != code || strings.Join(ran, " ") != shards || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(text, p) }) {
		c.Fatalf("%s: want exit code %d, the shards %q and %q, but got %v:\n%s", script, code, shards, parts, cmd.ProcessState, out)
	}
}

func (c clone) commit(script string) {
	c.Helper()
	c.want(script+" && git add -A && git -c user.name=test -c user.email=test@example.com commit -qm change", 0, "")
}

func TestAChangeRepeatsTheShardsThatReadIt(t *testing.T) {
	c := newClone(t, "code 1 - - echo ran code\npage 1 - docs/a.md echo ran page\ndocs 1 - pages echo ran docs\n")
	c.want(".ci/full status", 1, "", "code not run page not run docs not run 0 of 3")
	c.want(".ci/full run 'p*' page", 0, "page", "1 of 1")
	c.want(".ci/full run", 0, "code docs", "3 of 3")
	c.commit("true") // the results
	c.want("git clone -q . .git/other && .git/other/.ci/full status", 0, "", "3 of 3")
	for _, change := range []struct{ script, shards string }{
		{"echo >>docs/b.md", "docs"},
		{"touch README.md", "docs"},
		{"touch .ci/run", "docs"},
		{"mkdir -p bench && touch bench/peers.json", "docs"},
		{"mkdir -p bench/peers && touch bench/peers/package.json", "code page docs"},
		{"echo >>docs/a.md", "page docs"},
		{"echo >>main.go", "code page docs"},
		{"echo >>docs/errors.yaml", "code page docs"},
		{"echo >>a/testdata/input.md", "code page docs"},
		{"sed -i 's/code 1/code 2/' .ci/shards.txt", ""},
		{"sed -i 's/ran code/ran more/' .ci/shards.txt", "more"},
	} {
		c.commit(change.script)
		c.want(".ci/full status", min(len(change.shards), 1), "")
		c.want(".ci/full run", 0, change.shards)
	}
	c.want(".ci/full run code typo", 2, "", "matches typo")
}

func TestAChangeOfTestCodeRepeatsTheShardsThatRunIt(t *testing.T) {
	c := newClone(t, "none 1 - - echo ran none\nsome 1 - a,runtime/internal/sim echo ran some\nall 1 - tests echo ran all\n")
	c.want(".ci/full run", 0, "none some all")
	for _, change := range []struct{ file, shards string }{
		{"a/a_test.go", "some all"},
		{"ab/a_test.go", "all"},
		{"runtime/internal/sim/world.go", "some all"},
		{"tools/internal/e2e/soak/main.go", "all"},
		{"tools/internal/e2e/network/link.go", "none some all"},
		{"runtime/internal/similar/a.go", "none some all"},
		{"ab/a_test.go.in", "none some all"},
	} {
		c.commit("install -D /dev/null " + change.file)
		c.want(".ci/full run", 0, change.shards)
	}
}

func TestOnlyAWholeSuccessPassesAShard(t *testing.T) {
	c := newClone(t, `pipe 1 - - test -e .git/fixed | cat; echo ran pipe
kernel 1 root,node - echo ran kernel
hang 0.002 - - trap 'exit 0' TERM; sleep 60
seeds 1 - - echo ran ${SEEDS-all}${MAKEFLAGS-}
`)
	c.want("touch .git/root; SEEDS=1 MAKEFLAGS=n .ci/full run", 1, "all")
	c.want(".ci/full status", 1, "", "pipe failed kernel no-node hang failed 1 of 4")
	c.want("touch .git/node .git/fixed; .ci/full run", 1, "pipe kernel", "hang failed 3 of 4")
}

func TestAShardHasNoResultForUncommittedCode(t *testing.T) {
	c := newClone(t, `plain 1 - - echo ran plain
edits 1 - - echo >>main.go
commits 1 - - echo >>main.go; git -c user.name=test -c user.email=test@example.com commit -qm change main.go
`)
	c.want("touch new.go; .ci/full run", 2, "", "?? new.go")
	c.want("rm new.go; .ci/full run", 2, "plain", "changed during edits")
	c.want(".ci/full status plain", 1, "", "uncommitted")
	c.want("git checkout main.go; .ci/full run commits", 2, "", "changed during commits")
	c.want(".ci/full status", 1, "", "plain not run since", "edits not run commits not run 0 of 3")
}

func TestAnInterruptedCheckContinues(t *testing.T) {
	c := newClone(t, `first 1 - - echo ran first
second 1 - - trap 'touch .git/ended; exit 0' TERM; test -e .git/ended || (echo waiting; exec sleep 60); echo ran second
`)
	cmd := c.command("exec .ci/full run")
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "waiting" {
			if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
				t.Error(err)
			}
		}
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 130 {
		t.Fatalf("got %v, want exit code 130", err)
	}
	c.want(".ci/full status", 1, "", "second not run 1 of 2")
	c.want(".ci/full run", 0, "second")
}

func TestAShardPassesOnlyByRunningAllOfItsCommand(t *testing.T) {
	c := newClone(t, "flags 1 - - [[ $GOFLAGS != *-run* ]] && echo ran flags\n")
	c.want("GOFLAGS=-run=NONE .ci/full run", 0, "flags")
	c.want("sed -i 'p; s/passed/failed/' .ci/results.txt && .ci/full status", 1, "", "flags several results")
	c.want(".ci/full run", 0, "flags")
	c.commit("echo 'empty 1 - -' >>.ci/shards.txt")
	c.want(".ci/full run", 2, "", "empty of .ci/shards.txt has no command")
}
