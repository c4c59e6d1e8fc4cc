package server

import (
	"path/filepath"

	"github.com/weir-run/weir/cmd/weir/internal/server/datadir"
	"github.com/weir-run/weir/internal/command/config"
	"github.com/weir-run/weir/internal/command/usererr"
	"github.com/weir-run/weir/router/kafkaio"
	"github.com/weir-run/weir/runtime/election"
	"github.com/weir-run/weir/runtime/election/etcd"
	"github.com/weir-run/weir/runtime/election/lease"
)

// openEtcdElector returns an elector for --high-availability etcd://.
func openEtcdElector(w *Resources, process string) (election.Elector, error) {
	c := &w.Config.Member
	if err := config.CheckReferences(w.Secrets, c.Etcd.Username, c.Etcd.Password); err != nil {
		return nil, err
	}
	return etcd.NewElector(etcd.Config{
		Endpoints: c.EtcdMembers(), Name: c.ElectionKey(), Process: process, TLS: c.Etcd.TLS(), Username: c.Etcd.Username, Password: c.Etcd.Password,
		Secrets: w.Secrets, Log: w.Log,
	})
}

// openElector returns nil without --high-availability. process identifies this candidate to the
// others.
func openElector(w *Resources, process string) (election.Elector, error) {
	c := &w.Config.Member
	if path, ok := c.LockFile(); ok {
		if own, err := filepath.Abs(filepath.Join(w.Config.Data, datadir.LockFile)); err != nil || path == own {
			return nil, usererr.New("configuration: "+config.KeyHA+" cannot use the lock file of the data directory", "choose another file")
		}
		return election.File{Path: path, Log: w.Log}, nil
	}
	if c.EtcdMembers() != nil {
		return openEtcdElector(w, process)
	}
	if c.HA == config.HAKubernetes {
		client, err := openKubernetes(w)
		if err != nil {
			return nil, err
		}
		return lease.Elector{Client: client, Name: c.ElectionKey(), Process: process, Log: w.Log}, nil
	}
	if c.HA != config.HAKafka {
		return nil, nil
	}
	if w.Broker.Address == "" {
		return nil, usererr.New("configuration: "+config.KeyHA+" is "+config.HAKafka+", but no broker is configured", "set --kafka")
	}
	id, err := datadir.Identity(w.Config.Data)
	if err != nil {
		return nil, err
	}
	return kafkaio.NewElector(kafkaio.ElectorConfig{
		Cluster: w.Broker, Name: w.Config.ElectionName(), Process: process, ID: id, Secrets: w.Secrets, Log: w.Log,
	}), nil
}
