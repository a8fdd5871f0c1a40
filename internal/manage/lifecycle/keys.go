package lifecycle

import (
	"fmt"
	"path/filepath"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// newNodeKey generates a node's key and certificate signing request. The node ID is derived from the key.
func newNodeKey(name string) (key, csr []byte, nodeID string, err error) {
	if key, csr, err = pki.NewCSR(name); err != nil {
		return nil, nil, "", fmt.Errorf("generating this node's key: %w", err)
	}
	nodeID, err = pki.CSRKeyID(csr, name)
	return key, csr, nodeID, err
}

// keyMaterial holds a node's keys and certificates. A witness has no caKey.
type keyMaterial struct{ ca, caKey, cert, key, gossip []byte }

func caKeyPath(t config.TLSFiles) string { return filepath.Join(filepath.Dir(t.CA), "ca.key") }

func (m keyMaterial) write(t config.TLSFiles) error {
	for _, f := range []struct {
		path string
		data []byte
	}{{caKeyPath(t), m.caKey}, {t.CA, m.ca}, {t.Key, m.key}, {t.Cert, m.cert}} {
		if len(f.data) == 0 {
			continue // A witness does not get the CA key.
		}
		if err := fsutil.WritePrivateFile(f.path, f.data); err != nil {
			return err
		}
	}
	return identity.SaveGossipKey(t.GossipKey, m.gossip)
}

func keysFromJoin(j api.JoinResponse, nodeKey []byte) keyMaterial {
	return keyMaterial{ca: j.CA, caKey: j.CAKey, cert: j.Cert, key: nodeKey, gossip: j.Gossip}
}

// certIdentity returns the identity in the node's certificate.
func certIdentity(id identity.Identity) pki.Identity {
	return pki.Identity{Cluster: id.Cluster, ClusterID: id.ClusterID, Name: id.Name, NodeID: id.NodeID}
}
