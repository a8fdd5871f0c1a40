package lifecycle

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
)

// existingNode is the node that an earlier `init` or `join` has created on this machine.
type existingNode struct {
	config config.Node
	id     identity.Identity
	cred   *pki.Credentials
}

// findExisting returns the node on this machine if it has the requested settings, or nil if the machine has no files of
// a node. Other settings and incomplete files are an error.
func (n Setup) findExisting() (*existingNode, error) {
	inUse := n.checkUnused()
	if _, untrusted := errors.AsType[*fsutil.UntrustedError](inUse); inUse == nil || untrusted {
		return nil, inUse
	}
	var node existingNode
	var err error
	if node.config, err = config.LoadNode(n.ConfigPath()); err != nil {
		return nil, inUse
	}
	tls := node.config.TLS
	if node.id, err = identity.Open(node.config.DataDir, node.config.Name, tls.Cert); err != nil {
		return nil, inUse
	}
	if node.cred, err = pki.LoadCredentials(tls.CA, tls.Cert, tls.Key); err != nil {
		return nil, inUse
	}
	if differences := differingFlags(n.Node, node.config); len(differences) > 0 {
		return nil, node.conflictError(differences...)
	}
	return &node, nil
}

// differingFlags describes the flags of `init` and `join` whose values differ from the had.toml of an existing node.
func differingFlags(want, have config.Node) (differences []string) {
	for _, flag := range []struct{ name, want, have string }{
		{"name", want.Name, have.Name},
		{"role", string(want.Role), string(have.Role)},
		{"address", strings.Join(want.Addresses, ","), strings.Join(have.Addresses, ",")},
		{"port", strconv.Itoa(want.Port), strconv.Itoa(have.Port)},
		{"gossip-port", strconv.Itoa(want.GossipPort), strconv.Itoa(have.GossipPort)},
		{"data-dir", want.DataDir, have.DataDir},
		{"socket", want.Socket, have.Socket},
	} {
		if flag.want != flag.have {
			differences = append(differences, fmt.Sprintf("--%s is %s, but the existing node has %s", flag.name, flag.want, flag.have))
		}
	}
	return differences
}

// conflictError refuses a command that asks for something other than the existing node.
func (node existingNode) conflictError(differences ...string) error {
	return &api.Error{Code: api.CodeRefused, Details: differences,
		Message: fmt.Sprintf("this machine is already node %s of cluster %s, and the command differs from that setup. "+
			"Nothing was changed", node.id.Name, node.id.Cluster),
		Hint: "to keep this node, repeat the original command. To start over, run `hactl node remove " + node.id.Name +
			"` on another node, stop had on this machine, and delete had.toml, the directory tls and " + node.config.DataDir}
}
