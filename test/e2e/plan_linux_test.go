//go:build release

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A dry run for 1,000 groups must finish within two seconds, although every node checks every VIP.
func TestDryRunOfThousandGroupsIsFast(t *testing.T) {
	r := newFixture(t, Options{IPv6: true})
	text, err := r.Config()
	r.must(err)
	var b strings.Builder
	b.WriteString(text)
	const groups = 1000
	for i := range groups - 1 {
		fmt.Fprintf(&b, "\n[[group]]\nname = \"g%d\"\n[[group.resource]]\nname = \"vip%[1]d\"\ntype = \"address\"\n"+
			"address = %q\n", i, r.Lab.VIP6(i+1))
	}
	file := filepath.Join(r.Lab.Dir(), "large.toml")
	r.must(os.WriteFile(file, []byte(b.String()), 0o644))
	out, took := "", time.Hour
	for range 3 { // Take the best of three, because the machine may be busy.
		started := time.Now()
		out, err = r.Hactl(r.ctx, "tomcat1", "apply", "--dry-run", file)
		r.must(err)
		took = min(took, time.Since(started))
	}
	t.Logf("FIGURE %d groups are planned in %s", groups, took.Round(time.Millisecond))
	if took > 2*time.Second || strings.Count(out, "added") != groups-1 {
		t.Errorf("it took %s:\n%s", took, out[:min(len(out), 2000)])
	}
}
