package confgen

import "testing"

// An edit never damages a file that was valid.
func FuzzReplicationEdits(f *testing.F) {
	f.Add("<Server><!-- \xe4 --><Service><Engine><Cluster/><Host/></Engine></Service></Server>")
	f.Add("<Server><Service><Engine><Host/></Engine></Service></Server>")
	f.Add("<Context><Manager/><Manager><Store/></Manager></Context>")
	f.Fuzz(func(t *testing.T, text string) {
		if edited, err := SetCluster([]byte(text), ClusterElement(Pool{}, Member{})); err == nil {
			if found, err := locateElements(edited); len(found["/Server/Service/Engine/Cluster/Channel"]) == 0 {
				t.Errorf("no cluster in %q: %v", edited, err)
			}
		}
		if edited, err := RemoveManager([]byte(text)); err == nil {
			if _, err := locateElements(edited); err != nil {
				t.Errorf("%q: %v", edited, err)
			}
		}
	})
}
