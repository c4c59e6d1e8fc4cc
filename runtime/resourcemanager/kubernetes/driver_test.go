package kubernetes

import (
	"slices"
	"testing"

	"github.com/weir-run/weir/internal/base/kubeapi"
	"github.com/weir-run/weir/internal/base/kubeapi/kubeapitest"
	"github.com/weir-run/weir/runtime/resourcemanager"
	"github.com/weir-run/weir/runtime/resourcemanager/drivertest"
)

type object = kubeapitest.Object

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newDriver(t *testing.T) (Driver, *kubeapitest.Store) {
	store := kubeapitest.New()
	template := object{Metadata: kubeapi.Metadata{Name: "tm"}, Template: []byte(`{"spec":{"containers":[{"image":"weir:1"}]}}`)}
	must(t, store.Client().Create(t.Context(), kubeapi.PodTemplates, template))
	return Driver{Client: store.Client(), Template: "tm"}, store
}

func edit(t *testing.T, d Driver, r kubeapi.Resource, name string, change func(*object)) {
	var o object
	must(t, d.Client.Get(t.Context(), r, name, &o))
	change(&o)
	must(t, d.Client.Update(t.Context(), r, name, o))
}

func wantList(t *testing.T, d Driver, want ...resourcemanager.Instance) {
	t.Helper()
	if got, err := d.List(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("List = %+v, %v; want %+v", got, err, want)
	}
}

func TestConformance(t *testing.T) {
	drivertest.Run(t, func(t *testing.T) drivertest.Platform {
		d, store := newDriver(t)
		return drivertest.Platform{
			Open:  func() resourcemanager.Driver { return d },
			Begun: store.Created,
			Await: func(name string, running bool) {
				if err := d.Client.Get(t.Context(), kubeapi.Pods, name, nil); (err == nil) != running {
					t.Fatalf("get %s: %v; want running = %t", name, err, running)
				}
			},
		}
	})
}

func TestProblemsAreReportedAndOnlyExitedPodsAreReplaced(t *testing.T) {
	for _, test := range []struct {
		status, problem string
		exited          bool
	}{
		{`{"phase":"Running","initContainerStatuses":[{"state":{"terminated":{"reason":"Completed"}}}]}`, "", false},
		{`{"conditions":[{"type":"PodScheduled","status":"False","reason":"Unschedulable","message":"no\ncpu"}]}`, "Unschedulable: no cpu", false},
		{`{"containerStatuses":[{"state":{"waiting":{"reason":"ErrImagePull"}}}]}`, "ErrImagePull", false},
		{`{"containerStatuses":[{"state":{"waiting":{"reason":"CrashLoopBackOff"}},"lastState":{"terminated":{"exitCode":137,"reason":"OOMKilled"}}}]}`,
			"CrashLoopBackOff after exit code 137: OOMKilled", false},
		{`{"phase":"Failed","reason":"Evicted"}`, "Evicted", true},
		{`{"phase":"Failed","containerStatuses":[{"state":{"terminated":{"exitCode":137,"reason":"OOMKilled"}}}]}`, "exit code 137: OOMKilled", true},
	} {
		d, store := newDriver(t)
		must(t, d.Start(t.Context(), "tm-1"))
		edit(t, d, kubeapi.Pods, "tm-1", func(o *object) { o.Status = []byte(test.status) })
		want := resourcemanager.Instance{Name: "tm-1", Problem: test.problem, Exited: test.exited}
		if test.problem == "Evicted" {
			want.Eviction = test.problem
		}
		wantList(t, d, want)
		must(t, d.Start(t.Context(), "tm-1"))
		if replaced := store.Created("tm-1") == 2; replaced != test.exited {
			t.Errorf("%s: replaced = %t", test.status, replaced)
		}
	}
}

func TestTemplateChangeOutdatesPods(t *testing.T) {
	d, _ := newDriver(t)
	must(t, d.Start(t.Context(), "tm-1"))
	edit(t, d, kubeapi.PodTemplates, "tm", func(o *object) { o.Metadata.Labels = map[string]string{"chart": "2"} })
	wantList(t, d, resourcemanager.Instance{Name: "tm-1"})
	edit(t, d, kubeapi.PodTemplates, "tm", func(o *object) { o.Template = []byte(`{"spec":{"containers":[{"image":"weir:2"}]}}`) })
	wantList(t, d, resourcemanager.Instance{Name: "tm-1", Outdated: true})
}

func TestForeignPodIsLeftAlone(t *testing.T) {
	d, _ := newDriver(t)
	must(t, d.Client.Create(t.Context(), kubeapi.Pods, object{Metadata: kubeapi.Metadata{Name: "tm-1"}}))
	if d.Start(t.Context(), "tm-1") == nil || d.Stop(t.Context(), "tm-1") == nil {
		t.Error("the driver accepted a pod that it did not create")
	}
	wantList(t, d)
	must(t, d.Client.Get(t.Context(), kubeapi.Pods, "tm-1", nil))
}

func TestTerminatingPodIsListed(t *testing.T) {
	d, _ := newDriver(t)
	must(t, d.Start(t.Context(), "tm-1"))
	edit(t, d, kubeapi.Pods, "tm-1", func(o *object) { o.Metadata.DeletionTimestamp = "2026-01-01T00:00:00Z" })
	wantList(t, d, resourcemanager.Instance{Name: "tm-1", Terminating: true})
}

func TestEvictionsAreListedWithTheirReason(t *testing.T) {
	const drained = `{"conditions":[{"type":"DisruptionTarget","status":"True","reason":"EvictionByEvictionAPI","message":"Eviction API: evicting"}]}`
	for _, test := range []struct{ status, deleted, want string }{
		{drained, "2026-01-01T00:00:00Z", "EvictionByEvictionAPI: Eviction API: evicting"},
		{drained, "", ""}, // the eviction was abandoned
		{`{"phase":"Failed","reason":"Evicted","message":"Usage of EmptyDir volume \"data\" exceeds the limit \"200Mi\". "}`, "",
			`Evicted: Usage of EmptyDir volume "data" exceeds the limit "200Mi".`},
	} {
		d, _ := newDriver(t)
		must(t, d.Start(t.Context(), "tm-1"))
		edit(t, d, kubeapi.Pods, "tm-1", func(o *object) { o.Status, o.Metadata.DeletionTimestamp = []byte(test.status), test.deleted })
		if got, err := d.List(t.Context()); err != nil || len(got) != 1 || got[0].Eviction != test.want {
			t.Errorf("List = %+v, %v; want the reason %q", got, err, test.want)
		}
	}
}
