//go:build release

package wine

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestProtectWindowsService(t *testing.T) {
	if *downtimeFile == "" {
		t.Skip("needs -cluster; run ./scripts/test release wine")
	}
	c := newCluster(t)
	c.Join(t)
	local, standby := c.Members[1], c.Members[0]
	hactl := func(args string, succeeds bool, want string) {
		t.Helper()
		out, err := local.Run(filepath.Join(c.Dir, "hactl.exe"), strings.Fields(args)...)
		t.Logf("hactl %s\n%s", args, out)
		if (err == nil) != succeeds || !strings.Contains(out, want) {
			t.Fatalf("want success %t and %q, got the error %v", succeeds, want, err)
		}
	}

	protect := "protect --yes --address " + c.VIP.String()
	const url = " --url http://app.invalid:8080/"
	hactl(protect+url+" missing", false, "not installed")
	hactl(protect+url+" web", false, "Start-Service web")
	if _, err := local.Run("net", "start", "web"); err != nil {
		t.Fatal(err)
	}
	hactl(protect+" --url http://app.invalid:8081/ web", false, "the ports of the service are: 8080")
	hactl(protect+" web", true, "web is online on "+local.Name)

	if responses := local.Client.Responses(); len(responses) == 0 || responses[0].Instance != responses[len(responses)-1].Instance {
		t.Error("the service did not keep running")
	}
	hactl("switchover --wait", true, "web is online on "+standby.Name)
}
