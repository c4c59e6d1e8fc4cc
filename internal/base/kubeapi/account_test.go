package kubeapi

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
)

func TestClientSendsTheRotatedTokenAndReportsTheStatus(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"message":"%s %s"}`, r.URL.Path, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	write("namespace", "prod\n")
	write("token", "old")
	client, err := Open(server.Listener.Addr().String(), dir)
	if err != nil {
		t.Fatal(err)
	}
	write("token", "new\n")
	const want = "status 403 from Kubernetes: /apis/coordination.k8s.io/v1/namespaces/prod/leases/weir Bearer new"
	if err := client.Get(t.Context(), Leases, "weir", nil); err == nil || err.Error() != want {
		t.Errorf("got %v; want %s", err, want)
	}
}
