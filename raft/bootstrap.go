package raft

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
)

// Bootstrap initializes dir for a new cluster with the named node as its only voter. All other nodes must
// join, because bootstrapping them would create separate clusters. Errors wrap ErrExists or ErrStorage.
func Bootstrap(dir, name string) (err error) {
	s, err := openStore(filepath.Join(dir, StoreFile), true, func(error) {})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	snaps, err := openSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	conf, trans, members := singleVoterConfig(name)
	err = hraft.BootstrapCluster(conf, s, s, snaps, trans, members)
	if errors.Is(err, hraft.ErrCantBootstrap) {
		return fmt.Errorf("%w in %s: this node is already a member of a cluster. "+
			"To start over, move the directory away", ErrExists, dir)
	}
	return err
}

// singleVoterConfig returns the arguments that the library needs to write a configuration with one voter. The
// transport is a placeholder.
func singleVoterConfig(name string) (*hraft.Config, hraft.Transport, hraft.Configuration) {
	id, addr := hraft.ServerID(name), hraft.ServerAddress(name)
	conf := hraft.DefaultConfig()
	conf.LocalID = id
	conf.Logger = hclog.NewNullLogger()
	_, trans := hraft.NewInmemTransport(addr)
	return conf, trans, hraft.Configuration{Servers: []hraft.Server{{Suffrage: hraft.Voter, ID: id, Address: addr}}}
}
