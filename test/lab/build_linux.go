package lab

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// TestService is the import path of the built-in test service, for Build.
const TestService = "hacluster/test/cmd/testservice"

// Build compiles commands of this module into dir with the flags that scripts/package uses. The working
// directory must be inside the source tree.
func Build(ctx context.Context, dir string, packages ...string) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-ldflags", "-s -w", "-o", dir + "/"},
		packages...)...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %v: %w\n%s", packages, err, out)
	}
	return nil
}

// BuildRevision compiles had, hactl and the test service from a Git revision into dir, which must be
// absolute. The programs report the revision as their version. The working directory must be inside a clone
// that has the revision.
func BuildRevision(ctx context.Context, dir, revision string) error {
	// Older revisions have the test service in internal/lab, and their version variable is main.linked. The
	// linker ignores -X for a variable that does not exist.
	const script = `source=$(mktemp -d) && trap 'rm -rf "$source"' EXIT &&
		git -C "$(git rev-parse --show-toplevel)" archive "$1" | tar -x -C "$source" && cd "$source" &&
		service=$3 && if [ -d internal/lab/testservice ]; then service=./internal/lab/testservice; fi &&
		CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.linkerVersion=$1 -X main.linked=$1" \
			-o "$2/" ./cmd/had ./cmd/hactl "$service"`
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", script, "bash", revision, dir, TestService)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("building %s: %w\n%s", revision, err, out)
	}
	return nil
}
