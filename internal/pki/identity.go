package pki

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

const nodeScheme = "had"

// Identity is who a certificate speaks for.
type Identity struct {
	Cluster   string // name, for people
	ClusterID string // random, made by `hactl init`
	Name      string // of the node
	NodeID    string // of its key (keyID): one installation of the node; a wiped disk has another

	Admission Admission // by whom it was admitted; zero for the first node of a cluster
}

// Is reports whether both are the same installation of the same node.
func (id Identity) Is(other Identity) bool {
	return id.ClusterID == other.ClusterID && id.Name == other.Name && id.NodeID == other.NodeID
}

// IdentityOf reads the identity from a certificate: the URI had://CLUSTERID/NODENAME, the DNS name that must agree
// with it, the cluster's name from the organisation, and the node's id from its public key. It does not verify the
// certificate.
func IdentityOf(cert *x509.Certificate) (Identity, error) {
	var found []*url.URL
	for _, u := range cert.URIs {
		if u.Scheme == nodeScheme {
			found = append(found, u)
		}
	}
	if len(found) != 1 {
		return Identity{}, fmt.Errorf("certificate of %q has %d had:// names, wanted 1: "+
			"it was not issued by `hactl init` or `hactl join`", cert.Subject.CommonName, len(found))
	}
	u := found[0]
	id := Identity{ClusterID: u.Host, Name: strings.TrimPrefix(u.Path, "/"), NodeID: keyID(cert.RawSubjectPublicKeyInfo)}
	if len(cert.Subject.Organization) == 1 {
		id.Cluster = cert.Subject.Organization[0]
	}
	if err := id.validate(); err != nil {
		return Identity{}, fmt.Errorf("certificate name %q: %w", u, err)
	}
	if !slices.Contains(cert.DNSNames, id.Name) {
		return Identity{}, fmt.Errorf("certificate name %q does not agree with its DNS names %q", u, cert.DNSNames)
	}
	id.Admission = parseAdmission(u.Query())
	return id, nil
}

func (id Identity) uri() *url.URL {
	return &url.URL{Scheme: nodeScheme, Host: id.ClusterID, Path: "/" + id.Name, RawQuery: id.Admission.query().Encode()}
}

func (id Identity) validate() error {
	return errors.Join(checkClusterName(id.Cluster), checkLabel("cluster id", id.ClusterID), CheckName(id.Name))
}

// CheckName reports why a string cannot be the name of a node, cluster or user: names stand in certificates as DNS
// names.
func CheckName(name string) error {
	if err := checkLabel("name", name); err != nil {
		return err
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return fmt.Errorf("name %q is an IP address: use a name, addresses may change", name)
	}
	return nil
}

func checkClusterName(name string) error {
	if name == "" || len(name) > 64 || strings.ContainsFunc(name,
		func(r rune) bool { return r < ' ' || r == 0x7f || r == '\uFFFD' }) {
		return fmt.Errorf("cluster name %q: wanted 1 to 64 printable characters", name)
	}
	return nil
}

// checkLabel keeps to what a host name, a file name and a URL path segment can all carry unescaped.
func checkLabel(what, s string) error {
	ok := s != "" && len(s) <= 63
	for i, r := range s {
		alnum := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		ok = ok && (alnum || i > 0 && i < len(s)-1 && (r == '-' || r == '_' || r == '.'))
	}
	if !ok || strings.Contains(s, "..") {
		return fmt.Errorf("%s %q: wanted 1 to 63 letters, digits, dots, dashes or underscores, with a letter or digit "+
			"first and last", what, s)
	}
	return nil
}
