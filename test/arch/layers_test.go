package arch

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// applicationCode lists the directories that know Tomcat or Apache.
var applicationCode = []string{"internal/app", "resources/tomcat"}

// safetyCode lists the directories with the decisions, the lease enforcement and the connections between nodes. Whatever
// their README.md allows, they must not import applicationCode.
var safetyCode = []string{"internal/core", "internal/guard", "internal/peer", "raft", "vip",
	"internal/agent/address", "internal/agent/controller", "internal/agent/heartbeat", "internal/agent/members"}

// wrappedLibraries maps a library to the only part of the product that may import it.
var wrappedLibraries = map[string]string{
	"github.com/hashicorp/raft":       "raft",
	"github.com/hashicorp/memberlist": "internal/peer/gossip",
	"github.com/vishvananda/netlink":  "vip",
	"github.com/mdlayher/netlink":     "vip",
	"github.com/google/nftables":      "vip",
}

// isUnder reports whether pkg is one of the directories, or is inside one of them.
func isUnder(pkg string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") })
}

// isTestSupport reports whether a package exists only for tests or for building the product.
func isTestSupport(pkg string) bool {
	return isUnder(pkg, "test", "scripts", "internal/base/testutil") || strings.HasSuffix(pkg, "test")
}

// subjectOf returns the directory whose README.md has the rule for a package, such as internal/core or raft.
func subjectOf(pkg string) string {
	parts := strings.Split(pkg, "/")
	if parts[0] == "internal" && len(parts) > 1 {
		return "internal/" + parts[1]
	}
	return parts[0]
}

var (
	importRule = regexp.MustCompile(`(?ms)^May import: (.*?)\.$`)
	quotedName = regexp.MustCompile("`([^`]+)`")
)

// readAllowedImports returns the directories that the sentence "May import:" in the README.md of a directory names.
func readAllowedImports(dir string) (allowed []string, err error) {
	text, _ := os.ReadFile(filepath.Join("..", "..", dir, "README.md"))
	rule := importRule.FindStringSubmatch(string(text))
	if rule == nil {
		return nil, fmt.Errorf(`%s has no README.md with a sentence that begins with "May import:". Move the package into `+
			"an existing directory, or describe the new one", dir)
	}
	for _, name := range quotedName.FindAllStringSubmatch(rule[1], -1) {
		allowed = append(allowed, name[1])
	}
	return allowed, nil
}

// checkImport returns an error if the non-test code of pkg must not import the given path.
func checkImport(pkg, path string) error {
	if isTestSupport(pkg) {
		return nil
	}
	for library, wrapper := range wrappedLibraries {
		if isUnder(path, library) && !isUnder(pkg, wrapper) {
			return fmt.Errorf("use package %s instead of importing %s", wrapper, library)
		}
	}

	imported, inModule := strings.CutPrefix(path, module+"/")
	switch {
	case inModule && isTestSupport(imported):
		return fmt.Errorf("the product must not import the test support %s", imported)
	case isUnder(pkg, "cmd"):
		return nil
	case inModule && isUnder(pkg, safetyCode...) && isUnder(imported, applicationCode...):
		return fmt.Errorf("%s must not depend on Tomcat or Apache, but imports %s", pkg, imported)
	}

	subject := subjectOf(pkg)
	allowed, err := readAllowedImports(subject)
	if err == nil && inModule && !isUnder(imported, append(allowed, subject)...) {
		return fmt.Errorf("%s/README.md does not allow the import of %s. Move the code, pass the value as an argument, "+
			"or extend the sentence \"May import:\"", subject, imported)
	}
	return err
}

func TestImportsFollowDirectoryRules(t *testing.T) {
	for _, f := range sourceFiles(t) {
		if f.isTest {
			continue
		}
		for _, path := range append(f.imports(), "unsafe") { // A file without imports needs a rule too.
			if err := checkImport(f.pkg, path); err != nil {
				t.Errorf("%s: %v", f.path, err)
				break
			}
		}
	}
}

func TestCheckImportRejectsViolations(t *testing.T) {
	for pkg, path := range map[string]string{
		"internal/base/text":        "hacluster/internal/core/cluster",
		"internal/manage/api":       "hacluster/internal/agent/admin",
		"internal/core/scheduler":   "hacluster/internal/app/drift",
		"internal/guard/supervisor": "hacluster/resources/tomcat",
		"internal/agent/heartbeat":  "hacluster/internal/app/installation",
		"raft/votes":                "hacluster/internal/config",
		"internal/newcomer":         "fmt",
		"internal/agent":            "github.com/hashicorp/raft",
		"cmd/had":                   "hacluster/test/lab",
		"cmd/hactl":                 "hacluster/internal/manage/api/apitest",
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
		if isUnder(pkg, "internal/agent", "vip", "resources/driver", "resources/systemd") {
			t.Errorf("hactl links %s", pkg)
		}
	}
}
