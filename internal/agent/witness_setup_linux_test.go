//go:build integration && release

package agent

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/manage/api"
	"hacluster/internal/peer/witnessstore/storetest"
)

// setWitness sets a witness store and waits until both members can use it.
func (c *testCluster) setWitness(req api.SetWitnessRequest) {
	c.t.Helper()
	if reply := c.mustWrite(req); reply.Unchanged {
		c.t.Fatalf("the store was not set: %s", reply.Message)
	}
	c.waitFor("both members can use the store", func() error {
		st, err := c.leader().client.Status(c.t.Context())
		if err != nil {
			return err
		}
		if w := st.Quorum.Witness; w == nil || !w.Voter || len(w.UsableBy) != 2 {
			return fmt.Errorf("the store is %+v", w)
		}
		return nil
	})
}

func TestWitnessStoreSetup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b")
	memory := &storetest.Memory{}
	server := httptest.NewServer(memory)
	t.Cleanup(server.Close)
	cloud := api.SetWitnessRequest{URL: server.URL + "/bucket", CredentialsFile: filepath.Join(t.TempDir(), "credentials")}

	_, err := c.write(cloud)
	wantRefusal(t, err, api.CodeRefused, "reading the credentials file", "on both members")
	if err := os.WriteFile(cloud.CredentialsFile, []byte("id:secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	memory.SetFault(storetest.AllClients, storetest.Fault{IgnoreCondition: true})
	_, err = c.write(cloud)
	wantRefusal(t, err, api.CodeRefused, "conditional writes", "split brain")
	memory.SetFault(storetest.AllClients, storetest.Fault{})
	c.mustWrite(api.AsDryRun(cloud))
	if store, left := c.state().WitnessStore, memory.Values(); store != nil || len(left) > 0 {
		t.Fatalf("refusals and a dry run left the store %+v and the records %q", store, left)
	}

	share := api.SetWitnessRequest{Path: t.TempDir()}
	c.setWitness(share)
	if reply := c.mustWrite(share); !reply.Unchanged {
		t.Errorf("a repeated request changed the store: %s", reply.Message)
	}
	c.setWitness(cloud)
	c.waitFor("the previous record is deleted", func() error {
		if left, err := os.ReadDir(share.Path); err != nil || len(left) > 0 {
			return fmt.Errorf("the share contains %v, %v", left, err)
		}
		return nil
	})

	memory.SetFault(storetest.AllClients, storetest.Fault{Unreachable: true})
	c.mustWrite(api.RemoveWitnessRequest{})
	c.waitFor("the unreachable store is removed", func() error {
		if st := c.state(); st.HasWitnessStore() {
			return fmt.Errorf("the voters are %v", st.Voters.Names)
		}
		return nil
	})
}

func TestWitnessStoreNeedsExactlyTwoMembers(t *testing.T) {
	t.Parallel()
	for want, names := range map[string][]string{"only one": {"a"}, "has 3": {"a", "b", "c"}, "witness node": {"a", "b", "w"}} {
		t.Run(want, func(t *testing.T) {
			_, err := startCluster(t, names...).write(api.SetWitnessRequest{Path: t.TempDir()})
			wantRefusal(t, err, api.CodeRefused, want, "")
		})
	}
}
