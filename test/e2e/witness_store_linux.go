package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
)

// witnessStorePort is the port of the witness store on the machine "witness".
const witnessStorePort = "9100"

// serveWitnessStore starts an object store in the network namespace of the machine "witness", so that network faults
// affect the store as they would affect a witness node.
func (c *Cluster) serveWitnessStore() error {
	var listener net.Listener
	err := c.Lab.Node("witness").Do(func() (err error) {
		listener, err = net.Listen("tcp", ":"+witnessStorePort)
		return err
	})
	if err != nil {
		return fmt.Errorf("starting the witness store: %w", err)
	}
	c.store = &storetest.Memory{}
	server := &http.Server{Handler: c.store}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		_ = server.Serve(listener) // Serve returns an error even after Close.
	}()
	c.stopStore = func() error {
		err := server.Close()
		<-stopped
		return err
	}
	return nil
}

// storageAddr returns the address of a machine on the network of the witness store.
func (c *Cluster) storageAddr(node string) string {
	if c.opts.StorageNetwork {
		return c.Lab.Node(node).Addr(1).String()
	}
	return c.addr(node)
}

// setWitnessStore makes the two members use the witness store, and waits until either of them could cast its vote.
func (c *Cluster) setWitnessStore(ctx context.Context) error {
	if err := c.waitInitialVoters(ctx); err != nil {
		return err
	}
	credentials, err := c.writeStoreCredentials()
	if err != nil {
		return err
	}
	url := fmt.Sprintf("http://%s/drill", net.JoinHostPort(c.storageAddr("witness"), witnessStorePort))
	out, err := c.Hactl(ctx, c.nodeNames[0], "witness", "set", url, "--credentials-file", credentials)
	c.opts.Log("%s: hactl witness set %s\n%s", c.nodeNames[0], url, out)
	if err != nil {
		return err
	}
	return c.waitWitnessVoteFree(ctx)
}

// writeStoreCredentials creates the credentials file of the members, and returns its path. The store does not check them.
func (c *Cluster) writeStoreCredentials() (path string, err error) {
	credentials := []byte("drill:secret\n")
	if len(c.systems) == 0 {
		path = filepath.Join(c.Lab.Dir(), "witness-credentials")
		return path, os.WriteFile(path, credentials, 0o600)
	}
	for _, node := range members {
		err = errors.Join(err, c.systems[node].WriteFile(api.DefaultWitnessCredentials, credentials, 0o600))
	}
	return api.DefaultWitnessCredentials, err
}

// waitWitnessVoteFree waits until either member could cast the witness vote.
func (c *Cluster) waitWitnessVoteFree(ctx context.Context) error {
	return c.waitUntil(ctx, "the witness vote is free", func() (bool, string) {
		st, err := c.Status(ctx)
		return err == nil && isWitnessVoteFree(st), fmt.Sprintf("%v, %s, %+v", err, st.Quorum.Summary(), st.Quorum.Witness)
	})
}

func isWitnessVoteFree(st api.Status) bool {
	w := st.Quorum.Witness
	return !st.Stale && w != nil && w.Voter && w.Holder == "" && len(w.UsableBy) == len(members)
}

// setStoreFault makes the witness store mistreat the requests of some members. The zero Fault ends that.
func (c *Cluster) setStoreFault(fault storetest.Fault, nodes ...string) {
	for _, node := range nodes {
		c.store.SetFault(c.storageAddr(node), fault)
	}
}
