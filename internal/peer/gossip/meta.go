package gossip

import (
	"encoding/json"
	"fmt"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"hacluster/internal/core/cluster"
)

// maxFieldLength limits a node name and each string in the metadata, in bytes.
const maxFieldLength = 255

// metadata is sent with every announcement of a node, so its JSON keys are short.
type metadata struct {
	Role      cluster.Role `json:"r"`
	Version   string       `json:"v,omitempty"`
	Addresses []string     `json:"a,omitempty"`
}

// encodeMeta encodes m and drops trailing addresses until the result fits. That is harmless, because the
// replicated state has all addresses.
func encodeMeta(m metadata) ([]byte, error) {
	if err := m.validate(); err != nil {
		return nil, fmt.Errorf("gossip metadata of this node: %w", err)
	}
	for {
		b, err := json.Marshal(m)
		if err != nil {
			return nil, fmt.Errorf("encoding gossip metadata: %w", err)
		}
		if len(b) <= memberlist.MetaMaxSize {
			return b, nil
		}
		if len(m.Addresses) == 0 {
			return nil, fmt.Errorf("gossip metadata of this node has %d bytes, which "+
				"exceeds the limit of %d", len(b), memberlist.MetaMaxSize)
		}
		m.Addresses = m.Addresses[:len(m.Addresses)-1]
	}
}

// decodeMeta decodes and validates another node's metadata. It ignores unknown keys, which a newer version
// may add.
func decodeMeta(b []byte) (metadata, error) {
	if len(b) > memberlist.MetaMaxSize {
		return metadata{}, fmt.Errorf("decoding gossip metadata: %d bytes exceed the limit of %d", len(b), memberlist.MetaMaxSize)
	}
	var m metadata
	if err := json.Unmarshal(b, &m); err != nil {
		return metadata{}, fmt.Errorf("decoding gossip metadata: %w", err)
	}
	if err := m.validate(); err != nil {
		return metadata{}, fmt.Errorf("decoding gossip metadata: %w", err)
	}
	return m, nil
}

func (m metadata) validate() error {
	if m.Role != cluster.RoleMember && m.Role != cluster.RoleWitness {
		return fmt.Errorf("role %q is unknown", m.Role)
	}
	for _, s := range append([]string{m.Version}, m.Addresses...) {
		if len(s) > maxFieldLength || !utf8.ValidString(s) {
			return fmt.Errorf("%q is too long or is not valid text", s[:min(len(s), maxFieldLength)])
		}
		for _, r := range s {
			if !unicode.IsPrint(r) {
				return fmt.Errorf("%q contains unprintable characters", s) // The text is shown on terminals.
			}
		}
	}
	return nil
}
