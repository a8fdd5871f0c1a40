package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// userScheme is the URI scheme in user certificates. It differs from nodeScheme, so a user cannot pose as a
// node.
const userScheme = "had-user"

// User identifies the person or program to which a client certificate was issued.
type User struct {
	Cluster   string // display name of the cluster
	ClusterID string
	Name      string
	KeyID     string // derived from the key, like Identity.NodeID
	// Nodes holds the NodeIDs of the members when the certificate was issued. They let the user authenticate
	// these members after a CA rotation.
	Nodes []string
}

func (u User) uri() *url.URL {
	return &url.URL{Scheme: userScheme, Host: u.ClusterID, Path: "/" + u.Name,
		RawQuery: url.Values{"node": u.Nodes}.Encode()}
}

func (u User) validate() error {
	return errors.Join(checkClusterName(u.Cluster), checkLabel("cluster id", u.ClusterID), checkLabel("user name", u.Name))
}

// IssueUser returns a PEM client certificate for u. It takes only the public key from the certificate
// request.
func (ca *CA) IssueUser(csrDER []byte, u User) ([]byte, error) {
	if err := u.validate(); err != nil {
		return nil, fmt.Errorf("issuing a certificate: %w", err)
	}
	csr, err := parseCSR(csrDER, u.Name)
	if err != nil {
		return nil, err
	}
	return ca.sign(csr.PublicKey, u.Cluster, u.Name, u.uri(), x509.ExtKeyUsageClientAuth)
}

// UserOf extracts the user from a certificate without verifying it. It returns false for other kinds of
// certificate.
func UserOf(cert *x509.Certificate) (User, bool) {
	if len(cert.URIs) != 1 || cert.URIs[0].Scheme != userScheme {
		return User{}, false
	}
	u := cert.URIs[0]
	out := User{ClusterID: u.Host, Name: strings.TrimPrefix(u.Path, "/"), KeyID: keyID(cert.RawSubjectPublicKeyInfo),
		Nodes: u.Query()["node"]}
	if len(cert.Subject.Organization) == 1 {
		out.Cluster = cert.Subject.Organization[0]
	}
	return out, out.validate() == nil
}

// UserOfFile returns the user in a file that `hactl user add` wrote. It returns false for any other content.
func UserOfFile(file []byte) (User, bool) {
	cert, err := tls.X509KeyPair(file, file)
	if err != nil {
		return User{}, false
	}
	return UserOf(cert.Leaf)
}

// PeerUser returns the user in the peer's certificate, or false if the peer presented no user certificate.
func PeerUser(cs tls.ConnectionState) (User, bool) {
	if len(cs.PeerCertificates) == 0 {
		return User{}, false
	}
	return UserOf(cs.PeerCertificates[0])
}

// ErrUntrustedNode means that a user's credentials contain neither the ID of a node nor the CA that signed
// its certificate.
var ErrUntrustedNode = errors.New("cannot prove")

// ErrOtherCluster means that a node and a user's certificate have different cluster IDs.
var ErrOtherCluster = errors.New("belongs to another cluster")

// UserClientConfig returns a TLS configuration for connecting to any node as a user. file contains the user's
// key, the user's certificate and the CA certificate in PEM format.
func UserClientConfig(file []byte, alpn ...string) (*tls.Config, error) {
	cert, err := tls.X509KeyPair(file, file)
	if err != nil {
		return nil, err
	}
	u, ok := UserOf(cert.Leaf)
	if !ok || len(cert.Certificate) != 2 {
		return nil, errors.New("the certificate is not a user certificate")
	}
	ca, err := x509.ParseCertificate(cert.Certificate[1])
	if err != nil {
		return nil, err
	}
	cfg := JoinClientConfig("", alpn...)
	cfg.Certificates = []tls.Certificate{cert}
	cfg.VerifyConnection = func(cs tls.ConnectionState) error { return u.verifyNode(cs, ca) }
	return cfg, nil
}

// verifyNode checks that the peer is a node of the user's cluster. The node must either be listed in the user's
// certificate or have a certificate from ca.
func (u User) verifyNode(cs tls.ConnectionState, ca *x509.Certificate) error {
	id, err := PeerIdentity(cs)
	if err != nil {
		return err
	}
	if id.ClusterID != u.ClusterID {
		// The IDs tell the clusters apart if a cluster was created again with the same name.
		return fmt.Errorf("node %s %w, %s (ID %s). The certificate of %s is for cluster %s (ID %s)",
			id.Name, ErrOtherCluster, id.Cluster, id.ClusterID, u.Name, u.Cluster, u.ClusterID)
	}
	if slices.Contains(u.Nodes, id.NodeID) {
		return nil
	}
	//safeguard:server-unproven
	if err := cs.PeerCertificates[0].CheckSignatureFrom(ca); err != nil {
		return fmt.Errorf("node %s %w to %s that it belongs to cluster %s", id.Name, ErrUntrustedNode, u.Name, u.Cluster)
	}
	return nil
}
