//go:build postgres

package postgresio_test

import (
	"net"
	"strings"
	"testing"

	"github.com/weir-run/weir/internal/testenv/postgresserver"
)

func TestFrozenPrimaryIsLeftForTheNextHost(t *testing.T) {
	t.Parallel()
	s := newSchema(t, "CREATE TABLE t (n int)")
	silent, err := net.Listen("tcp", "127.0.0.1:0") // never accepts
	must(t, err)
	defer silent.Close()
	freeze := s.interrupt("FOR UPDATE", func(net.Conn, []byte) { <-t.Context().Done() })
	s.url = strings.Replace(s.url, "@", "@"+silent.Addr().String()+",", 1) + "&connect_timeout=3600"
	k := s.sink("timeout: 3s")
	freeze()
	done := k.start(`{"n":1}`)
	k.awaitDelay("no response from the database")
	must(t, <-done)
	k.want("TABLE t", "1")
}

func TestReadOnlyHostIsSkipped(t *testing.T) {
	s := newSchema(t, "CREATE TABLE t (n int)")
	replica, err := postgresserver.Start(t.Context(), "default_transaction_read_only=on")
	must(t, err)
	defer replica.Stop()
	s.url = strings.Replace(s.url, "@", "@"+replica.Address+",", 1)
	s.sink("").publish(`{"n":1}`)
	s.want("TABLE t", "1")
}
