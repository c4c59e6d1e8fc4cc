package golden

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/weir-run/weir/functions"
	"github.com/weir-run/weir/internal/command/apiclient"
	"github.com/weir-run/weir/internal/command/hostenv"
	"github.com/weir-run/weir/internal/shared/access"
	"github.com/weir-run/weir/runtime/jobmanager"
	"github.com/weir-run/weir/runtime/runtimetest"
	"github.com/weir-run/weir/statestore/checkpoint"
)

func TestLeadershipFile(t *testing.T) {
	got := must(jobmanager.Leader(t.Context(), checkpoint.DirectoryAsItIs(first)))
	same(t, got, &jobmanager.Leadership{Number: 1, RPC: "jm.test:6123", Control: "jm.test:8088", Since: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)})
}

func TestQuotaFile(t *testing.T) {
	const name = "quotas/0000000000000001"
	c := runtimetest.New(t, runtimetest.NewBroker(1))
	must(0, c.Storage.Create(t.Context(), name, func(w io.Writer) error {
		_, err := w.Write(read(first + name))
		return err
	}))
	c.Start()
	c.Ready()
	same(t, must(c.Jobs.Quota(t.Context(), "ads")).Limits,
		functions.Quota{Slots: 1, Functions: 2, Modules: 3, Memory: 4e9, State: 5e9, Fuel: 6e9, In: 7e9, Out: 8e9})
}

// The contexts hold the tokens of the access files, which no server has ever used.
func TestSavedLoginsAuthenticate(t *testing.T) {
	dir := copyOf(t, os.DirFS(second))
	contexts := must(apiclient.LoadContexts(hostenv.Env{Vars: []string{"XDG_CONFIG_HOME=" + dir}}))
	current := must(contexts.Get(contexts.Current))
	same(t, []string{current.Server, current.CA}, []string{"https://weir.test:8088", "PEM"})

	store := must(access.OpenStore(t.Context(), checkpoint.DirectoryAsItIs(dir)))
	auth := must(access.NewAuthenticator("", store, nil))
	p := must(auth.Authenticate(t.Context(), []byte("Bearer "+current.Token)))
	same(t, []bool{p.Can(access.Deployer, "ads"), p.Can(access.Admin, "ads"), p.Can(access.Viewer, "other")}, []bool{true, false, false})
	same(t, []bool{must(store.HasModule(t.Context(), p, "granted")), must(store.HasModule(t.Context(), p, "other"))}, []bool{true, false})
	for _, name := range []string{"revoked", "expired"} {
		if _, err := auth.Authenticate(t.Context(), []byte("Bearer "+must(contexts.Get(name)).Token)); !errors.Is(err, access.ErrUnauthenticated) {
			t.Errorf("the %s token got %v", name, err)
		}
	}
}
