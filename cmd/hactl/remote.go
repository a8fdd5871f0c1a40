package main

import (
	"net"
	"strconv"

	"hacluster/internal/base/text"
	"hacluster/internal/base/textfile"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/remote"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
)

// remoteClient returns a mutual TLS client for the member at addr. It authenticates with --cert or else with
// this node's certificate. It accepts any member, because the user may not know which node has the address.
func (e *env) remoteClient(addr string) (*api.Client, error) {
	if e.Cert != "" {
		return e.userClient(withPort(addr, config.DefaultNode().Port))
	}
	n, err := config.LoadNode(e.Config)
	if err != nil {
		return nil, refusef("run hactl as "+text.AdminAccount+" on a cluster node, or specify the node's had.toml with "+
			"--config, or use a user certificate with --cert",
			"--server requires a certificate, and this node's certificate cannot be loaded: %w", err)
	}
	cred, err := pki.LoadCredentials(n.TLS.CA, n.TLS.Cert, n.TLS.Key)
	if err != nil {
		return nil, refusef("run hactl as "+text.AdminAccount+" on a cluster node, or use a user certificate with --cert",
			"--server requires a certificate, and this node's certificate cannot be loaded: %w", err)
	}
	return remote.NewMemberClient(cred, withPort(addr, n.Port)), nil
}

// userClient returns a client that authenticates with the user certificate in --cert.
func (e *env) userClient(addr string) (*api.Client, error) {
	text, err := textfile.ReadFile(e.Cert, maxCertificateSize)
	if err != nil {
		return nil, err
	}
	cfg, err := pki.UserClientConfig(text, transport.ALPNAPI)
	if err != nil {
		return nil, refusef("use a certificate file that was created by `hactl user add`", "reading %s: %w", e.Cert, err)
	}
	return remote.NewClient(remote.RejectWitness(cfg), addr), nil
}

// withPort adds the port to an address without one.
func withPort(addr string, port int) string {
	if _, _, err := net.SplitHostPort(addr); err == nil {
		return addr
	}
	if n := len(addr); n > 2 && addr[0] == '[' && addr[n-1] == ']' {
		addr = addr[1 : n-1]
	}
	return net.JoinHostPort(addr, strconv.Itoa(port))
}

// firstHost returns the host of the first address, or "" if there is none.
func firstHost(addresses []string) string {
	if len(addresses) == 0 {
		return ""
	}
	host, _, _ := net.SplitHostPort(addresses[0])
	return host
}
