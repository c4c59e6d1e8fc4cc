//go:build e2e

package lifecycle

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-run/weir/internal/testenv/redisserver"
	"github.com/weir-run/weir/internal/testenv/s3server"
)

// restoreAndErase undoes a deployment, and imports, restores and purges keys, with crashes in between.
func restoreAndErase(w *world, backend, storage string) {
	const marker = "ann-marker"
	files := w.useStores(backend, storage)
	settings := "parallelism: 2, state: {backend: " + backend + "}"
	w.configure("nothing", settings)
	w.weir("deploy")
	w.produce(1000, "x")
	w.awaitOutput(1000)
	w.check(os.WriteFile(filepath.Join(w.dir, "keys.csv"), []byte("key,count\nbob,7\n"+marker+",5\n"), 0o600))
	w.weir("state", "import", "test/counter", "keys.csv", "--yes")
	w.wantCount(marker, "5")

	w.configure("x", settings) // the bad version fails every record
	w.weir("deploy")
	w.produce(10, "x")
	w.weir("state", "set", "test/counter", "bob", "count", "1")
	w.weir("state", "erase", "test/counter", marker, "--yes")
	w.wantCount(marker, "")
	w.crashAndRecover()
	w.weir("rollback", w.job, "--with-state", "--erased-records", "skip", "--yes")
	w.awaitOutput(1010)
	w.wantCount("bob", "7")
	w.wantCount(marker, "")

	w.weir("savepoints", "create", w.job, "--name", "good")
	w.weir("state", "delete", "test/counter", "3")
	w.weir("state", "restore", "test/counter", "3", "--at", "good", "--yes")
	if storage != "kafka" && len(w.filesWith(files, marker)) == 0 { // a topic keeps deleted files until it is compacted
		w.Fatal("the marker is not in the storage before the purge")
	}
	w.weir("state", "erase", "test/counter", marker, "--purge", "--yes")
	if found := w.filesWith(files, marker); len(found) > 0 {
		w.Errorf("the marker remains in %v", found)
	}
	w.check(os.WriteFile(filepath.Join(w.dir, "erasures.json"), []byte(w.weir("state", "erasures", w.job)), 0o600))
	if out := w.weir("state", "erase", "--job", w.job, "--list", "erasures.json", "--yes"); !strings.Contains(out, "already has every erasure") {
		w.Errorf("applying the job's own list: %s", out)
	}
	w.crashAndRecover()
	w.produce(1000, "x")
	w.awaitOutput(2010)
	w.wantCount(marker, "")
}

// useStores restarts the server on real stores, and returns the directory with the checkpoint files.
func (w *world) useStores(backend, storage string) string {
	files := w.TempDir()
	env := []string{"WEIR_CHECKPOINT_STORAGE=" + files}
	switch storage {
	case "s3":
		s3 := must(s3server.Start(w.Context(), files))
		w.Cleanup(func() { _ = s3.Stop() })
		env = append(s3server.Env(), "WEIR_CHECKPOINT_STORAGE=s3://"+s3server.Bucket+"/weir", "WEIR_S3_ENDPOINT="+s3.URL(), "WEIR_S3_PATH_STYLE=true")
	case "kafka":
		env = []string{"WEIR_CHECKPOINT_STORAGE=kafka://restore-checkpoints", "WEIR_CHECKPOINT_TOPIC_ALLOW=min.insync.replicas"}
	}
	if backend == "redis" {
		redis := must(redisserver.Start(w.Context(), w.TempDir()))
		w.Cleanup(func() { _ = redis.Stop() })
		env = append(env, "WEIR_REDIS="+redis.Address)
	}
	w.server.Setenv(env...)
	w.crash()
	return files
}

func (w *world) crashAndRecover() {
	w.crash()
	w.check(w.server.WaitRunning(w.Context(), w.job))
}

// wantCount checks the state in the task's backend. An empty count means that the key has none.
func (w *world) wantCount(key, count string) {
	w.Helper()
	out, err := w.server.Command(w.Context(), w.dir, "state", "get", "test/counter", key)
	absent := err != nil && strings.Contains(err.Error()+out, "no state for")
	if count == "" && !absent || count != "" && !strings.Contains(out, "int64  "+count+"  ") {
		w.Fatalf("key %s: got %q, %v; want the count %q", key, out, err, count)
	}
}

// filesWith searches the files as they are, because Weir does not compress them.
func (w *world) filesWith(dir, text string) (found []string) {
	w.check(filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) { // a sweep may have deleted it
			found = append(found, path)
		}
		return nil
	}))
	return found
}
