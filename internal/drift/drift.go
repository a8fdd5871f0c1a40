// Package drift finds files that differ between the nodes of a group and must not: otherwise the clients find out after
// a failover that the standby has another web application, or another server.xml.
//
// Each node compares its files with those of the owner. Nothing is copied, and no decision depends on it.
package drift

import (
	"cmp"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// Files are files that must be equal on all nodes of a group: a [[group.files]] of cluster.toml.
type Files struct {
	Paths   []string   // files, folders with all that is below, or patterns as of filepath.Match
	Except  []string   // names or patterns of files and folders that do not count
	Differ  []Selector // values in them that must be different on each node
	Require bool       // an administrator's move to a node with other files is refused
}

// Selector names a value in a file.
type Selector struct {
	File string // its name, or a pattern
	// Path is the name of a property, or a path in XML, like /Server/Service/Engine/@jvmRoute, //Engine/@jvmRoute, or
	// //Connector[2]/@address.
	Path string
}

func (v Selector) String() string { return v.File + " " + v.Path }

var positionPattern = regexp.MustCompile(`\[\d+\]`)

// matches reports whether it is this value of a file.
func (v Selector) matches(file, key string) bool {
	if ok, err := path.Match(v.File, path.Base(filepath.ToSlash(file))); !ok || err != nil {
		return false
	}
	if !positionPattern.MatchString(v.Path) { // else it is one of several elements with the same name
		key = positionPattern.ReplaceAllString(key, "")
	}
	if suffix, anyDepth := strings.CutPrefix(v.Path, "//"); anyDepth {
		return strings.HasSuffix(key, "/"+suffix)
	}
	return key == v.Path
}

// Difference is one file, or one value in it, that differs from the owner's.
type Difference struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Owner string `json:"owner"`
	File  string `json:"file"`
	Kind  Kind   `json:"what"`
	Key   string `json:"key,omitempty"` // the value in the file that differs; empty: the content as a whole
	// the value on Node and on Owner; secrets are hidden, and long values are cut
	Here     string `json:"here,omitempty"`
	There    string `json:"there,omitempty"`
	Why      string `json:"why,omitempty"`      // it was not compared
	Required bool   `json:"required,omitempty"` // the group is not moved to Node by hand
}

// Kind is wrong with a file.
type Kind string

const (
	Missing     Kind = "missing" // on the node
	Extra       Kind = "extra"   // on the node only
	Changed     Kind = "changed"
	Equal       Kind = "equal"   // and must differ
	Nowhere     Kind = "nowhere" // it is on neither of them: its path may be wrong
	NotCompared Kind = "unread"  // nothing of the node was compared, or nothing of a group there
)

// Compare orders differences by group, node and file.
func (d Difference) Compare(o Difference) int {
	return cmp.Or(cmp.Compare(d.Group, o.Group), cmp.Compare(d.Node, o.Node), cmp.Compare(d.File, o.File))
}

// sameFile reports whether both are about the same file of the same owner.
func (d Difference) sameFile(o Difference) bool {
	return d.Group == o.Group && d.Owner == o.Owner && d.File == o.File
}

// Text describes it for people.
func (d Difference) Text() string {
	switch d.Kind {
	case Missing:
		return "is missing on " + d.Node
	case Extra:
		return "is only on " + d.Node
	case NotCompared:
		return "was not compared: " + d.Why
	case Nowhere:
		return "is on no node: is the path right?"
	case Equal:
		return d.Key + " must differ, and is the same on both"
	}
	if d.Key == "" {
		return "has another content"
	}
	return d.Key + " differs"
}
