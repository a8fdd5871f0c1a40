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

// userScheme is that of a user's name in a certificate. A node's has another one, so no user can pose as a node.
const userScheme = "had-user"

// User is a person or a program that a certificate speaks for.
type User struct {
	Cluster   string // name, for people
	ClusterID string
	Name      string
	KeyID     string // of the key, as Identity.NodeID
	// NodeIDs of the members at the time. By these the user knows them when the cluster has another authority.
	Nodes []string
}

func (u User) uri() *url.URL {
	return &url.URL{Scheme: userScheme, Host: u.ClusterID, Path: "/" + u.Name,
		RawQuery: url.Values{"node": u.Nodes}.Encode()}
}

func (u User) validate() error {
	return errors.Join(checkClusterName(u.Cluster), checkLabel("cluster id", u.ClusterID), checkLabel("user name", u.Name))
}

// IssueUser makes the certificate of a user from a certificate request (DER), of which only the public key is taken.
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

// UserOf reads the user from a certificate; false: it is no user's. It does not verify the certificate.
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

// PeerUser is the user at the other end of a connection; false: it is none.
func PeerUser(cs tls.ConnectionState) (User, bool) {
	if len(cs.PeerCertificates) == 0 {
		return User{}, false
	}
	return UserOf(cs.PeerCertificates[0])
}

// ErrUntrustedNode says that a user's file knows neither the key of a node nor the authority that has signed it.
var ErrUntrustedNode = errors.New("cannot prove")

// UserClientConfig is the TLS configuration to call any node as a user. The file (PEM) has the user's key and certificate,
// and that of the authority.
func UserClientConfig(file []byte, alpn ...string) (*tls.Config, error) {
	cert, err := tls.X509KeyPair(file, file)
	if err != nil {
		return nil, err
	}
	u, ok := UserOf(cert.Leaf)
	if !ok || len(cert.Certificate) != 2 {
		return nil, errors.New("it is not the certificate of a user")
	}
	ca, err := x509.ParseCertificate(cert.Certificate[1])
	if err != nil {
		return nil, err
	}
	cfg := JoinClientConfig("", alpn...)
	cfg.Certificates = []tls.Certificate{cert}
	cfg.VerifyConnection = func(cs tls.ConnectionState) error {
		id, err := PeerIdentity(cs)
		switch {
		case err != nil:
			return err
		case id.ClusterID != u.ClusterID:
			return fmt.Errorf("node %s is of cluster %s, and the certificate of %s is for %s", id.Name, id.Cluster, u.Name,
				u.Cluster)
		//safeguard:server-unproven
		case !slices.Contains(u.Nodes, id.NodeID) && cs.PeerCertificates[0].CheckSignatureFrom(ca) != nil:
			return fmt.Errorf("node %s %w to %s that it is of cluster %s", id.Name, ErrUntrustedNode, u.Name, u.Cluster)
		}
		return nil
	}
	return cfg, nil
}
