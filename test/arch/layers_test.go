package arch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A layer is a group of packages. A package may import packages of its own layer and of lower layers.
// docs/project/architecture.md describes the layers.
type layer int

const (
	utilities layer = iota
	components
	agent
	commands
	testSupport
)

func (l layer) String() string {
	return [...]string{"utilities", "components", "agent", "commands", "test support"}[l]
}

// utilityPackages know nothing about clusters.
var utilityPackages = []string{"internal/base/backoff", "internal/base/cliutil", "internal/base/clock", "internal/base/fsutil",
	"internal/base/localsock", "internal/base/netutil", "internal/base/proc", "internal/base/schema", "internal/base/secret", "internal/base/servicefs",
	"internal/base/text", "internal/base/timefmt"}

// wrappedLibraries maps a library to the only part of the product that may import it.
var wrappedLibraries = map[string]string{
	"github.com/hashicorp/raft":       "raft",
	"github.com/hashicorp/memberlist": "internal/peer/gossip",
	"github.com/vishvananda/netlink":  "vip",
	"github.com/mdlayher/netlink":     "vip",
	"github.com/google/nftables":      "vip",
}

// isUnder reports whether pkg is dir or one of its subpackages.
func isUnder(pkg, dir string) bool {
	return pkg == dir || strings.HasPrefix(pkg, dir+"/")
}

// layerOf returns the layer of a package. A new package is a component unless its path says otherwise.
func layerOf(pkg string) layer {
	switch {
	case isUnder(pkg, "test"), isUnder(pkg, "scripts"), strings.HasSuffix(pkg, "test"), pkg == "internal/base/testutil":
		return testSupport
	case isUnder(pkg, "cmd"):
		return commands
	case isUnder(pkg, "internal/agent"):
		return agent
	case slices.Contains(utilityPackages, pkg):
		return utilities
	default:
		return components
	}
}

// checkImport returns an error if the non-test code of pkg must not import the given path.
func checkImport(pkg, path string) error {
	if layerOf(pkg) == testSupport {
		return nil
	}
	for library, wrapper := range wrappedLibraries {
		if isUnder(path, library) && !isUnder(pkg, wrapper) {
			return fmt.Errorf("use package %s instead of importing %s", wrapper, library)
		}
	}
	imported, inModule := strings.CutPrefix(path, module+"/")
	if inModule && layerOf(imported) > layerOf(pkg) {
		return fmt.Errorf("layer %q must not import %s from layer %q", layerOf(pkg), imported, layerOf(imported))
	}
	return nil
}

func TestImportsFollowLayers(t *testing.T) {
	for _, f := range sourceFiles(t) {
		if f.isTest {
			continue
		}
		for _, path := range f.imports() {
			if err := checkImport(f.pkg, path); err != nil {
				t.Errorf("%s: %v", f.path, err)
			}
		}
	}
}

func TestCheckImportRejectsViolations(t *testing.T) {
	for pkg, path := range map[string]string{
		"internal/base/text":  "hacluster/internal/core/cluster",
		"internal/manage/api": "hacluster/internal/agent/admin",
		"internal/agent":      "github.com/hashicorp/raft",
		"cmd/had":             "hacluster/test/lab",
		"cmd/hactl":           "hacluster/internal/manage/api/apitest",
	} {
		if checkImport(pkg, path) == nil {
			t.Errorf("%s was allowed to import %s", pkg, path)
		}
	}
}

// hactl runs on administrators' workstations, so it must not depend on code that manages a node.
func TestHactlDoesNotLinkNodeCode(t *testing.T) {
	linked := linkedPackages(sourceFiles(t), "cmd/hactl")
	if !linked["internal/manage/api"] {
		t.Fatal("failed to follow the imports of hactl")
	}
	for pkg := range linked {
		for _, forbidden := range []string{"internal/agent", "vip", "resources/driver", "resources/systemd"} {
			if isUnder(pkg, forbidden) {
				t.Errorf("hactl links %s", pkg)
			}
		}
	}
}
