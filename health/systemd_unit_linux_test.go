//go:build systemd

package health

import (
	"testing"

	"hacluster/resources/systemd"
)

func TestSystemdProbeReadsUnitState(t *testing.T) {
	t.Cleanup(systemd.Close) // The driver caches its D-Bus connection.
	expect(t, runCheck(t, Spec{Kind: KindSystemd, Unit: "-.slice"}), Pass, "active")
	expect(t, runCheck(t, Spec{Kind: KindSystemd, Unit: "no-such-unit.service"}), Fail, "not installed")
}
