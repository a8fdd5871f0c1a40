package pki

import (
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"

	"hacluster/test/frozen"
)

// The samples contain no private keys.
func TestFrozenCredentials(t *testing.T) {
	frozen.Files(t, "credentials", func(dir string) {
		ca := newCA(t)
		_, csr, err := NewCSR("n2")
		if err != nil {
			t.Fatal(err)
		}
		nodeCert, err := ca.Issue(csr, Identity{Cluster: "shop", ClusterID: clusterIDOf(ca), Name: "n2",
			Admission: frozen.Sample[Admission]()})
		if err != nil {
			t.Fatal(err)
		}
		userCert, err := ca.IssueUser(csr, User{Cluster: "shop", ClusterID: clusterIDOf(ca), Name: "n2", Nodes: []string{"id"}})
		if err != nil {
			t.Fatal(err)
		}
		setupToken, err := NewSetupToken([]string{"n1", "n2"}, []string{"w"}, frozen.Sample[time.Time]())
		if err != nil {
			t.Fatal(err)
		}
		frozen.WriteFile(t, filepath.Join(dir, "node.crt"), nodeCert)
		frozen.WriteFile(t, filepath.Join(dir, "user.crt"), userCert)
		frozen.WriteFile(t, filepath.Join(dir, "token"), []byte(NewToken(ca.Fingerprint()).String()))
		frozen.WriteFile(t, filepath.Join(dir, "setup-token"), []byte(setupToken.String()))
		frozen.WriteJSON(t, filepath.Join(dir, "want.json"), readCredentials(t, dir))
	}, func(t *testing.T, dir string, _ bool) {
		frozen.CheckNothingLost(t, filepath.Join(dir, "want.json"), readCredentials(t, dir))
	})
}

// readCredentials returns what the code reads from the sample files.
func readCredentials(t *testing.T, dir string) map[string]any {
	t.Helper()
	readCert := func(name string) *x509.Certificate {
		cert, err := ParseCert(frozen.ReadFile(t, filepath.Join(dir, name)))
		if err != nil {
			t.Fatal(err)
		}
		return cert
	}
	node, err := IdentityOf(readCert("node.crt"))
	if err != nil {
		t.Fatal(err)
	}
	user, ok := UserOf(readCert("user.crt"))
	if !ok {
		t.Fatal("the certificate of the user is not recognized")
	}
	token, err := ParseToken(string(frozen.ReadFile(t, filepath.Join(dir, "token"))))
	if err != nil {
		t.Fatal(err)
	}
	setupToken, err := ParseSetupToken(string(frozen.ReadFile(t, filepath.Join(dir, "setup-token"))))
	if err != nil {
		t.Fatal(err)
	}
	return map[string]any{"node": node, "admission": node.admissionText(), "user": user, "token_hash": token.Hash(),
		"setup_token": setupToken, "derived_token_hash": setupToken.JoinToken("w", "").Hash()}
}
