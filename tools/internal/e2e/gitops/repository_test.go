//go:build kubernetes

package gitops

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weir-run/weir/internal/testenv/child"
)

// teams are the Weir namespaces. Each is granted to the Kubernetes namespace team-NAME.
var teams = []string{"ads", "shop"}

// job is a resource and its job. Both teams use the same names.
type job struct{ team, name string }

func (j job) String() string    { return j.name + "@" + j.team }
func (j job) namespace() string { return "team-" + j.team }
func (j job) topic() string     { return j.team + "-" + j.name }

// release is a version of the jobs' code.
type release struct {
	name      string // of 9 bytes
	stateType string
}

var (
	first   = release{"release-1", "int64"}
	second  = release{"release-2", "int64"}
	retyped = release{"release-3", "bytes"} // Weir refuses it
)

// module returns the benchmark's C guest, which compiles in no time, with texts of the same length
// replaced. Its function NAME/count writes each key's count to an egress, and fails an empty message
// with the release's name.
func (r release) module(t *testing.T, j job) string {
	code := read(t, root+"tools/internal/bench/guest/c/count.wasm")
	return strings.NewReplacer(`"bench/`, `"`+j.name+"/", "int64", r.stateType, "value of ", r.name).Replace(code)
}

const moduleYAML = `kind: weir.v1/job
spec: {name: %[1]s, parallelism: 1, checkpoints: {interval: %[3]v}}
---
kind: weir.v1/module
spec: {file: count.wasm, deadLetter: %[2]s-letters, retry: {attempts: 1}}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: in
  address: embedded
  consumerGroupId: %[2]s
  startupPosition: {type: earliest}
  topics: [{topic: %[2]s-in, create: 2, targets: [%[1]s/count]}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: out, address: embedded, topic: %[2]s-out, create: 2, delivery: exactly-once}
`

const teamYAML = `apiVersion: v1
kind: Namespace
metadata: {name: team-%[1]s}
---
apiVersion: weir.run/v1alpha1
kind: WeirNamespace
metadata: {name: %[1]s}
spec:
  kubernetesNamespaces: [team-%[1]s]
  quota: {slots: 16, stateBytes: 10Gi}
  policy: {hosts: [%[2]q], readTopics: [%[1]s-*], writeTopics: [%[1]s-*], groups: [%[1]s-*]}
`

// bystanderYAML names a module that was never uploaded, so Weir refuses it if it should be running.
const bystanderYAML = `---
apiVersion: weir.run/v1alpha1
kind: WeirJob
metadata: {name: %s, namespace: %s, labels: {bystander: "true"}}
spec:
  running: %t
  documents:
    - kind: weir.v1/module
      spec: {file: "sha256:%064d"}
`

// repository is a directory of manifests, as a team would keep in Git.
type repository struct {
	dir      string
	registry *registry
	interval time.Duration // of the jobs' checkpoints
}

func (r repository) file(j job) string { return filepath.Join(r.dir, "job-"+j.topic()+".yaml") }

// bystanders is a file that kubectl skips when it applies the directory.
func (r repository) bystanders() string { return filepath.Join(r.dir, "bystanders") }

func (r repository) addTeam(t *testing.T, team string) {
	write(t, filepath.Join(r.dir, "a-"+team+".yaml"), fmt.Sprintf(teamYAML, team, r.registry.address)) // kubectl sorts by name
}

// commit pushes a release of the job, and writes the resource that the CLI prints.
func (r repository) commit(t *testing.T, j job, code release) {
	r.commitModule(t, j, code, fmt.Sprintf(moduleYAML, j.name, j.topic(), r.interval))
}

func (r repository) commitModule(t *testing.T, j job, code release, module string) {
	project := t.TempDir()
	write(t, project+"/count.wasm", code.module(t, j))
	write(t, project+"/module.yaml", module)
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), weir(t), "resource", "oci://"+r.registry.address+"/"+j.team, "--plain-http")
	cmd.Dir, cmd.Env, cmd.Stderr = project, []string{"HOME=" + project}, &stderr // without the user's credentials
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, &stderr)
	}
	write(t, r.file(j), strings.Replace(string(out), "metadata:\n", "metadata:\n  namespace: "+j.namespace()+"\n", 1))
}

// registry is a docker-registry process.
type registry struct{ address, log string }

func startRegistry(t *testing.T, address string) *registry {
	dir := t.TempDir()
	write(t, dir+"/config.yaml", fmt.Sprintf("version: 0.1\nstorage: {inmemory: {}}\nhttp: {addr: %q}\n", address))
	log, err := os.Create(dir + "/access.log")
	must(t, err)
	defer log.Close()
	cmd := exec.Command("docker-registry", "serve", dir+"/config.yaml")
	cmd.Stdout = log
	gone, err := child.Start(cmd)
	must(t, err)
	t.Cleanup(func() { must(t, child.Kill(cmd, gone)) })
	eventually(t, func() error {
		_, _, err := send(t.Context(), http.MethodGet, "http://"+address+"/v2/", "")
		return err
	})
	return &registry{address, log.Name()}
}

// requests returns the number of requests that the registry has served.
func (r *registry) requests(t *testing.T) int { return strings.Count(read(t, r.log), "\n") }
