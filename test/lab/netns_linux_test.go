//go:build release

package lab

import (
	"os"
	"os/exec"
	"testing"
)

// On a freshly booted machine, another test may run the first "ip netns add" while a lab exists.
func TestNamespaceIsRemovableAfterFirstIPNetnsAdd(t *testing.T) {
	const fresh = "HAD_LAB_TEST_FRESH_RUN"
	if os.Getenv(fresh) == "" {
		newLab(t, Options{}) // Skip the test if namespaces are not permitted.
		cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c", `mount -t tmpfs none /run && exec "$@"`,
			"sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), fresh+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	ns, err := newNetNS("ours")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("ip", "netns", "add", "theirs").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := ns.remove(); err != nil {
		t.Error(err)
	}
}
